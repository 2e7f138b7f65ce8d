/**
 * Runs one scenario from attacks.ts against a loopback port until killed: `node attacker.ts NAME PORT`. It is a
 * separate process, so its CPU use does not delay the test's measurements. It prints `under way` once every connection
 * has opened.
 */
import { connect, type Socket } from 'node:net';
import { ATTACKS, type Attack } from './attacks.ts';

export type AttackerSignal = 'under way';
const UNDER_WAY: AttackerSignal = 'under way';
/** Ends the process if its test has died. */
const ATTACK_MS_MAX = 30_000;
/** The delay before a closed connection is reopened. */
const REOPEN_MS = 1;

const attack = ATTACKS.find(({ name }) => name === process.argv[2]);
if (attack === undefined) throw new Error(`unknown attack ${process.argv[2]}`);
const port = Number(process.argv[3]);
let opened = 0;

function open(plan: Attack): void {
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  if (plan.reads) socket.resume();
  else socket.pause();
  socket.once('connect', () => {
    begin(socket, plan);
    if (++opened === plan.connections) process.stdout.write(`${UNDER_WAY}\n`);
  });
  socket.on('error', () => {});
  // The service has closed its side, so further writes are pointless.
  socket.once('end', () => {
    if (!plan.closes) socket.destroy();
  });
  socket.once('close', () => setTimeout(() => open(plan), REOPEN_MS));
}

function begin(socket: Socket, plan: Attack): void {
  const opening = Buffer.concat(plan.opening);
  if (plan.dripMs > 0) {
    drip(socket, opening, plan.dripMs);
    return;
  }
  socket.write(opening);
  if (plan.closes) socket.end();
  const { next } = plan;
  if (next === null) return;
  let i = 0;
  const pump = (): void => {
    if (socket.destroyed) return;
    // One write per event loop iteration leaves time for reading.
    if (socket.write(next(i++))) setImmediate(pump);
    else socket.once('drain', pump);
  };
  pump();
}

function drip(socket: Socket, bytes: Buffer, everyMs: number): void {
  let offset = 0;
  const timer = setInterval(() => {
    if (!socket.destroyed && offset < bytes.length) socket.write(bytes.subarray(offset, ++offset));
  }, everyMs);
  socket.once('close', () => clearInterval(timer));
}

for (let i = 0; i < attack.connections; i++) open(attack);
setTimeout(() => process.exit(0), ATTACK_MS_MAX);
