/** `main.ts faults|double-faults REDIS_PORT FIRST_SEED COUNT`: prints the violations in these runs. */
import { Redis } from 'ioredis';
import { simulateDoubleFault } from './double-faults.ts';
import { simulate } from './simulation.ts';

const run = process.argv[2] === 'double-faults' ? simulateDoubleFault : simulate;
const [port = 0, first = 1, count = 1] = process.argv.slice(3).map(Number);
const redis = new Redis(port, '127.0.0.1');
for (let seed = first; seed < first + count; seed += 1)
  await run(redis, seed).catch(({ message }: Error) => console.log(message));
redis.disconnect();
