/**
 * Imitates ElastiCache Serverless: one endpoint that claims every slot and hides two real Redis servers. It rejects
 * scripts without keys and commands that span slots, has no run ID, and continues a SCAN from one shard to the next.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { Redis } from 'ioredis';
import { computeSlot } from '../../../src/counters/redis/cluster/slots.ts';
import { startRedis } from './redis-server.ts';

type Command = [name: Buffer, ...args: Buffer[]];

export async function startServerlessRedis(): Promise<{ port: number } & AsyncDisposable> {
  const servers = await Promise.all([startRedis(), startRedis()]);
  const shards = servers.map(({ port }) => new Redis({ host: '127.0.0.1', port }));
  const sockets = new Set<Socket>();
  const endpoint = createServer((socket) => {
    sockets.add(socket.on('error', () => {}));
    let [input, replies] = [Buffer.alloc(0), Promise.resolve()];
    socket.on('data', (data: Buffer) => {
      input = Buffer.concat([input, data]);
      for (let next = parseCommand(input); next !== null; next = parseCommand(input)) {
        input = input.subarray(next.length);
        const reply = execute(next.command, shards, port).catch((error: unknown) => error);
        replies = replies.then(async () => void socket.write(encode(await reply)));
      }
    });
  });
  await once(endpoint.listen(0, '127.0.0.1'), 'listening');
  const { port } = endpoint.address() as AddressInfo;
  return {
    port,
    async [Symbol.asyncDispose]() {
      endpoint.close();
      for (const socket of sockets) socket.destroy();
      for (const shard of shards) shard.disconnect();
      await Promise.all(servers.map((server) => server[Symbol.asyncDispose]()));
    },
  };
}

async function execute([first, ...args]: Command, shards: Redis[], port: number): Promise<unknown> {
  const name = String(first).toUpperCase();
  const call = (shard: number, list = args) => (shards[shard] as Redis).callBuffer(name, list);
  if (name === 'INFO') return 'redis_version:7.1\r\nredis_mode:cluster\r\n';
  if (name === 'CLUSTER' && /^slots$/i.test(String(args[0])))
    return [[0, 16_383, ['127.0.0.1', port, 'f'.repeat(40)]]];
  if (name === 'SCRIPT') return (await Promise.all([call(0), call(1)]))[0];
  if (name === 'SCAN') {
    // The lowest bit of the cursor is the shard.
    const [shard, cursor] = [Number(args[0]) % 2, Math.floor(Number(args[0]) / 2)];
    const reply = await call(shard, [Buffer.from(String(cursor)), ...args.slice(1)]);
    const [next, keys] = reply as [Buffer, Buffer[]];
    return [String(Number(next) === 0 ? 1 - shard : Number(next) * 2 + shard), keys];
  }
  const isScript = name.startsWith('EVAL');
  const keys = isScript
    ? args.slice(2, 2 + Number(args[1]))
    : args.slice(0, name === 'MGET' ? undefined : 1);
  if (isScript && keys.length === 0)
    throw new Error('ERR Lua scripts without any input keys are not supported.');
  const [slot = 0, ...others] = new Set(keys.map((key) => computeSlot(String(key))));
  if (others.length > 0) throw new Error("CROSSSLOT Keys in request don't hash to the same slot");
  return call(slot % 2);
}

/** Returns null until `input` holds a whole command. */
function parseCommand(input: Buffer): { command: Command; length: number } | null {
  let at = 0;
  const readNumber = (): number => {
    const end = input.indexOf('\r\n', at);
    const value = end < 0 ? Number.NaN : Number(input.toString('latin1', at + 1, end));
    at = end + 2;
    return value;
  };
  const [count, command] = [readNumber(), [] as Buffer[]];
  while (command.length < count) {
    const length = readNumber();
    if (!(at + length + 2 <= input.length)) return null;
    command.push(input.subarray(at, at + length));
    at += length + 2;
  }
  return count > 0 ? { command: command as Command, length: at } : null;
}

function encode(reply: unknown): Buffer {
  if (reply === null) return Buffer.from('$-1\r\n');
  if (reply instanceof Error) return Buffer.from(`-${reply.message}\r\n`);
  if (typeof reply === 'number') return Buffer.from(`:${reply}\r\n`);
  if (Array.isArray(reply))
    return Buffer.concat([Buffer.from(`*${reply.length}\r\n`), ...reply.map(encode)]);
  const bytes = Buffer.from(reply as Buffer);
  return Buffer.concat([Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n')]);
}
