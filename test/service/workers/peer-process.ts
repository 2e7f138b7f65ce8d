/**
 * A scripted worker process for failures that a real worker cannot be made to show. Its behavior comes from the first
 * argument, or from PEER when a supervisor starts it.
 */
import { closeSync, openSync } from 'node:fs';
import {
  HEARTBEAT_INTERVAL_MS,
  type WorkerCommand,
  type WorkerReport,
} from '../../../src/service/workers/protocol.ts';

const [argument] = process.argv.slice(2);
const behavior = argument === 'worker' ? process.env['PEER'] : argument;
const send = (report: WorkerReport): void => void process.send?.(report);

let connections = 0;
let hasReceivedConnection = false;
/** A `full` worker holds all its file descriptors here until it receives a query. */
const files: number[] = [];
const stopCode = behavior === 'fails-on-stop' ? 4 : 0;

function exhaustFileDescriptors(): void {
  try {
    for (;;) files.push(openSync('/dev/null', 'r'));
  } catch {
    // All file descriptors are in use.
  }
}

/** Reports the overrides version in the `connections` field, where a test can read it. */
function reportOverrides(command: WorkerCommand): void {
  if (command.kind !== 'overrides' && command.kind !== 'override-delta') return;
  const { version } = command.kind === 'overrides' ? command.set : command.delta;
  if (version > 0) send({ kind: 'heartbeat', isHealthy: true, connections: version });
}

function handleCommand(command: WorkerCommand, socket: unknown): void {
  if (command.kind === 'stop' && behavior !== 'ignores-stop') process.exit(stopCode);
  if (command.kind === 'connection') {
    hasReceivedConnection = true;
    connections += 1;
    (socket as { end(text: string): void } | undefined)?.end('taken');
  }
  // A `stalled` worker never acknowledges a connection.
  if (command.kind === 'connection-sent' && behavior !== 'stalled') {
    send({
      kind: 'connection-ack',
      connections: hasReceivedConnection ? connections : Number.POSITIVE_INFINITY,
    });
    hasReceivedConnection = false;
  }
  if (command.kind === 'rules') send({ kind: 'ready', version: command.version });
  if (command.kind === 'commit') send({ kind: 'serving' });
  if (command.kind === 'commit' && behavior === 'full') exhaustFileDescriptors();
  if (command.kind === 'query' && behavior === 'full') {
    for (const file of files) closeSync(file);
    send({ kind: 'heartbeat', isHealthy: true, connections });
  }
  if (command.kind === 'commit' && behavior === 'short-lived')
    setTimeout(() => process.exit(9), 20);
  if (command.kind === 'query' && behavior === 'responsive') respond(command);
}

function respond({ id, method }: Extract<WorkerCommand, { kind: 'query' }>): void {
  if (method === 'counts') send({ kind: 'result', id, result: null });
  else if (method === 'readCounters')
    send({ kind: 'query-failed', id, text: 'no limit', code: 'not-found' });
  else send({ kind: 'query-failed', id, text: 'unsupported query' });
}

if (behavior !== 'silent') {
  process.on('message', (command, socket) => handleCommand(command as WorkerCommand, socket));
  process.on('message', (command) => reportOverrides(command as WorkerCommand));
  process.once('disconnect', () => process.exit(0));
  // A supervisor kills a worker that is silent for 5 s.
  if (argument === 'worker') {
    setInterval(
      () => send({ kind: 'heartbeat', isHealthy: true, connections }),
      HEARTBEAT_INTERVAL_MS,
    );
  }
  // The first two workers serve until the second exits. All later workers fail to start.
  if (behavior === 'broken-later') {
    process.on('message', ({ kind }: WorkerCommand) => {
      if (kind === 'connection' && process.argv[3] === '2') process.exit(9);
    });
    if (Number(process.argv[3]) > 2) {
      process.send?.({ kind: 'failed', text: 'GRPC_X=y is empty' }, () => process.exit(1));
    }
  }
  if (behavior === 'fails') send({ kind: 'failed', text: 'GRPC_X=y cannot be read' });
  if (behavior === 'reports-then-exits') {
    process.send?.({ kind: 'failed', text: 'final report' }, () => process.exit(3));
  } else send({ kind: 'heartbeat', isHealthy: behavior !== 'unhealthy', connections });
} else setInterval(() => {}, 60_000);
