import { describe, expect, it } from 'vitest';
import { type Environment, readSettings } from '../../src/settings/read-settings.ts';

const REDIS = { REDIS_URL: '127.0.0.1:6379', REDIS_SOCKET_TYPE: 'tcp' };

function outcome(env: Environment): unknown {
  const result = readSettings(env);
  if ('problems' in result) return result.problems;
  const { server, counters } = result.settings;
  return [server.workers, counters.localReplicas];
}

describe('WORKERS', () => {
  it.each([
    ['unset', {}, [1, 'auto']],
    ['unset with replicas', { LOCAL_LIMITER_REPLICAS: '3' }, [1, 3]],
    ['auto is case-insensitive', { WORKERS: 'Auto' }, ['auto', 'auto']],
  ])('%s', (_name, env, expected) => {
    expect(outcome({ ...REDIS, ...env })).toEqual(expected);
  });

  it.each(['0', '257', '1.5', 'all'])('rejects %s with the valid values', (text) => {
    expect(outcome({ ...REDIS, WORKERS: text })).toEqual([
      expect.stringMatching(/^WORKERS=.* must be an integer .*from 1 to 256, or auto/),
    ]);
  });

  it.each([
    [{ WORKERS: '2' }, 'REDIS_URL'],
    [{ ...REDIS, WORKERS: '2', BACKEND_TYPE: 'memory' }, 'REDIS_URL'],
    [{ ...REDIS, WORKERS: '2', GRPC_LISTENER: 'grpc-js' }, 'GRPC_LISTENER=native'],
  ])('rejects several workers if they are not supported: %o', (env, advice) => {
    expect(outcome(env)).toEqual([
      expect.stringMatching(/^WORKERS=2 is not supported, so set it to 1: /),
    ]);
    expect(outcome(env)).toEqual([expect.stringContaining(advice)]);
  });

  it('auto falls back to one worker with a note', () => {
    expect(outcome({ WORKERS: 'auto' })).toEqual([1, 'auto']);
    expect(readSettings({ WORKERS: 'auto' }).notes).toContainEqual(
      expect.stringMatching(/^WORKERS=auto starts only 1 worker: with counters in memory/),
    );
  });
});
