import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const SCRIPT = fileURLToPath(new URL('../../scripts/sbom.mjs', import.meta.url));

/** Runs `npm run sbom` with `args`, and returns the sorted package URLs. */
export async function readBillOfMaterials(
  args: readonly string[] = [],
  env: NodeJS.ProcessEnv = process.env,
): Promise<string[]> {
  const options = { env, maxBuffer: 2 ** 26 };
  const { stdout } = await promisify(execFile)(process.execPath, [SCRIPT, ...args], options);
  const { components } = JSON.parse(stdout) as { components: { purl: string }[] };
  return components.map(({ purl }) => purl).toSorted();
}
