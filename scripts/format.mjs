/** `npm run format`: formats all files and sorts their imports. */
import { installTools, runTool } from './tools.mjs';

await installTools();
const { ok, output } = await runTool(['biome', 'check', '--write', '--colors=off', '.']);
console.log(output);
if (!ok) process.exitCode = 1;
