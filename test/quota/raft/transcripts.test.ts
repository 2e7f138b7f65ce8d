/** The files in `transcripts/` are a Raft tutorial. This test checks that they show real output. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { runRaftTranscript } from './support/transcript.ts';

const FOLDER = join(import.meta.dirname, 'transcripts');

describe('transcripts', () => {
  test.each(readdirSync(FOLDER))('%s', (name) => {
    const text = readFileSync(join(FOLDER, name), 'utf8');
    expect(runRaftTranscript(text)).toBe(text);
  });

  test.each([
    ['cluster 3\n> dance 1', 'unknown command dance'],
    ['tick 9', 'unknown node 9'],
    ['cluster 3 size=1', 'unknown limit size'],
    ['cluster 4', '1, 3 or 5 voters'],
  ])('reports an error for an invalid command: %s', (command, problem) => {
    expect(runRaftTranscript(`> ${command}`)).toContain(problem);
  });

  test('replaces outdated output and keeps comments', () => {
    expect(runRaftTranscript('# a\n\n> network\n1->2 nonsense\n')).toBe('# a\n\n> network\n');
  });
});
