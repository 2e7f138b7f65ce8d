/**
 * Lets the background tasks of a process share one Redis connection. This matters after a failover behind one address:
 * the demoted primary keeps answering reads, so a connection that only reads would stay there. On the shared
 * connection, the next heartbeat gets READONLY and moves every task.
 */
import { RedisCommands } from './redis-commands.ts';
import { type RedisStoreOptions, resolveRedisOptions } from './redis-options.ts';

const CONNECT_MS_MAX = 2000;

/** The connection closes when its last user has called `close`. Don't send commands that block or change its state. */
export type SharedCommands = Pick<RedisCommands, 'call' | 'close'>;

interface Connection {
  readonly commands: RedisCommands;
  readonly users: Set<SharedCommands>;
}

/** By owner, and then by hash slot, which is null outside a cluster. */
const connections = new WeakMap<object, Map<number | null, Connection>>();

/** Callers share a connection if they pass the same `owner`, the Redis settings from which `options` derive. */
export function shareCommands(owner: object, options: RedisStoreOptions): SharedCommands {
  const slot = 'slot' in options.address ? options.address.slot : null;
  const bySlot = connections.getOrInsertComputed(owner, () => new Map());
  const connection = bySlot.getOrInsertComputed(slot, () => createConnection(options));
  const { commands, users } = connection;
  const user: SharedCommands = {
    call: (command, args) => commands.call(command, args),
    close: () => {
      users.delete(user);
      if (users.size > 0) return;
      if (bySlot.get(slot) === connection) bySlot.delete(slot);
      commands.close();
    },
  };
  users.add(user);
  return user;
}

function createConnection(options: RedisStoreOptions): Connection {
  const timeouts = { startMaxMs: CONNECT_MS_MAX, connectTimeoutMs: CONNECT_MS_MAX };
  const resolved = resolveRedisOptions({ ...options, ...timeouts });
  return { commands: new RedisCommands(resolved, { followsRedirections: true }), users: new Set() };
}
