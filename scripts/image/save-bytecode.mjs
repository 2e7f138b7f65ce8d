/**
 * Starts the service while the image is built, so that it saves its bytecode (src/runtime/bytecode.ts). A container
 * cannot write to the folder later. The arguments are the command that starts the service.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

const START_MS_MAX = 120_000;
const HOSTS = { HOST: '127.0.0.1', GRPC_HOST: '127.0.0.1', DEBUG_HOST: '127.0.0.1' };
const PORTS = { PORT: '0', GRPC_PORT: '0', DEBUG_PORT: '0' };
/** The first start runs the warm-up. The second adds the Redis code, although its Redis does not exist. */
const STORES = [
  { BACKEND_TYPE: 'memory' },
  { REDIS_SOCKET_TYPE: 'unix', REDIS_URL: '/nonexistent/redis.sock' },
];

const [command, ...args] = process.argv.slice(2);
for (const store of STORES) {
  const env = { PATH: process.env.PATH, USE_STATSD: 'false', ...HOSTS, ...PORTS, ...store };
  const service = spawn(command, args, { env, timeout: START_MS_MAX, killSignal: 'SIGKILL' });
  const lines = [];
  for (const input of [service.stdout, service.stderr]) {
    createInterface({ input }).on('line', (line) => {
      lines.push(line);
      if (line.includes('weir serves')) service.kill();
    });
  }
  const [code] = await once(service, 'close');
  if (code !== 0) throw new Error(`the service did not start:\n${lines.join('\n')}`);
}
