/** Replays a recorded case against a fresh service over gRPC and HTTP, and returns the differences. */

import { isDeepStrictEqual } from 'node:util';
import type { JsonValue } from '@bufbuild/protobuf';
import { RlsClient } from '../support/clients/rls-client.ts';
import { startInProcessService } from '../support/in-process-service.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { isListening, spawnService } from '../support/service.ts';
import { ensureTimeInWindow } from '../support/window.ts';
import { Player } from './player.ts';
import type { Case, Step } from './recording.ts';

export interface Difference {
  readonly step: number;
  readonly input: unknown;
  readonly expected: JsonValue;
  readonly got: JsonValue;
}

/** Recorded counts use windows of an hour or longer, so a case must not cross a full hour. */
const CASE_SECONDS_MAX = 15;

export interface ReplayOptions {
  /** Without it counters are kept in memory. */
  readonly redisPort?: number;
  /** Extra Redis settings, such as for a cluster. Requires `redisPort`. */
  readonly redisEnv?: Readonly<Record<string, string>>;
  /** GRPC_LISTENER. */
  readonly listener?: string;
}

export async function replay(recorded: Case, stage: ReplayOptions): Promise<Difference[]> {
  const { redisEnv, listener } = stage;
  await ensureTimeInWindow(3_600, CASE_SECONDS_MAX);
  await using own = await startCaseRedis(recorded);
  const redisPort = own?.port ?? stage.redisPort;
  // Cases share a Redis, so each has its own key prefix. Redis failures must be errors, not masked by a fallback.
  const prefix = { CACHE_KEY_PREFIX: `${recorded.name}:`, STORE_FAILURE_MODE: 'error' };
  const env = {
    ...(redisPort === undefined ? {} : { ...prefix, ...redisEnv }),
    ...(listener === undefined ? {} : { GRPC_LISTENER: listener }),
    ...recorded.env,
  };
  const [first] = recorded.steps;
  const options = { files: recorded.files, redisPort, env };
  if (first?.start !== undefined && expectsStartFailure(first))
    return checkStartFailure(first, options);
  await using service = await startInProcessService(options);
  using client = new RlsClient(service.ports.grpc);
  const player = new Player(recorded, { service, client, env, redis: own, redisPort });
  const differences: Difference[] = [];
  for (const [index, step] of recorded.steps.entries()) {
    const difference = await player.play(step);
    if (difference !== null) differences.push({ step: index, ...difference });
  }
  return differences;
}

async function startCaseRedis({ redisArgs: args, redisPassword: password }: Case) {
  if (args === undefined) return null;
  return startRedis({ args, ...(password !== undefined && { password }) });
}

function expectsStartFailure({ expect }: Step): boolean {
  return isDeepStrictEqual((expect as { starts?: boolean }).starts, false);
}

async function checkStartFailure(
  { start = [], expect = null }: Step,
  options: Parameters<typeof spawnService>[0],
): Promise<Difference[]> {
  await using service = await spawnService(options);
  const { child, ports } = service;
  // A service that starts unexpectedly would never exit.
  const serves = child.ready(() => isListening(ports.grpc)).then(() => ({ code: 0 }));
  const exit = await Promise.race([serves.catch(() => child.exited), child.exited]);
  const { output } = child;
  const got = { starts: exit.code === 0, says: start.filter((text) => output.includes(text)) };
  return isDeepStrictEqual(got, expect) ? [] : [{ step: 0, input: start, expected: expect, got }];
}
