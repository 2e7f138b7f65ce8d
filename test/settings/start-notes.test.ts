import { describe, expect, it } from 'vitest';
import { type Environment, readSettings } from '../../src/settings/read-settings.ts';

describe('a Redis timeout longer than the Envoy timeout', () => {
  const redis = { REDIS_URL: 'r:1', REDIS_PERSECOND: 'true', REDIS_PERSECOND_URL: 's:1' };
  const readTimeoutNotes = (env: Environment) =>
    readSettings({ ...redis, ...env }).notes.filter((note) => note.includes('Envoy waits 20ms'));

  it.each(['REDIS_TIMEOUT', 'REDIS_PERSECOND_TIMEOUT'])('produces a note for %s', (name) => {
    expect(readTimeoutNotes({ [name]: '10s' })).toEqual([expect.stringMatching(`^${name}=10s: `)]);
    expect(readTimeoutNotes({ [name]: '19ms' })).toEqual([]);
  });
});
