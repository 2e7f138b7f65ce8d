import { describe, expect, test } from 'vitest';
import { weir } from './run-weir.ts';

const HOUR = 'rate_limit: {unit: hour, requests_per_unit: 1}';

describe('a leased limit', () => {
  const FILES = {
    a: `domain: x
descriptors:
  - {key: k, value: v, rate_limit: {unit: second, requests_per_unit: 1005, quota: leased}}
  - {key: k, quota_mode: true, rate_limit: {unit: minute, requests_per_unit: 9, quota: leased}}
  - {key: j, ${HOUR}}
`,
  };
  const explainLimit = (descriptor: string, ...more: string[]): string[] => {
    const args = ['explain', '--config', 'DIR', 'x', descriptor, ...more];
    return weir(args, FILES).printed.filter((line) => /^(limit|counter): /.test(line));
  };

  test('is explained with the form in which it is leased', () => {
    expect(explainLimit('k=v')).toEqual([
      'limit: 1005 per second, leased as a rate with a burst of 101',
      'counter: s1:x,1:k=v',
    ]);
    expect(explainLimit('j=v')).toEqual(['limit: 1 per hour', 'counter: h1:x,1:j=v']);
  });

  test('keeps its own key format with --reference-keys', () => {
    expect(explainLimit('k=w', '--reference-keys')).toEqual([
      'limit: 9 per minute, quota mode, leased as a count per window',
      'counter: m1:x,1:k=w',
    ]);
    expect(explainLimit('j=v', '--reference-keys')[1]).toBe('counter: x_j_v_');
  });

  test('is explained as not leased if its key is too long', () => {
    const fits = 'ü'.repeat(251);
    const [limit, counter] = explainLimit(`k=${fits}`) as [string, string];
    expect(new TextEncoder().encode(counter.slice('counter: '.length)).length).toBe(511);
    expect(limit).toContain('leased as a count');
    expect(explainLimit(`k=${fits}x`)[0]).toContain('leased as a count');
    expect(explainLimit(`k=${fits}xy`)[0]).toBe(
      'limit: 9 per minute, quota mode, not leased: the counter key is longer than 512 bytes',
    );
  });

  test('is counted by weir check, with a warning if it has a counter per value', () => {
    expect(weir(['check', 'DIR'], FILES)).toMatchObject({
      code: 0,
      printed: [
        "DIR/a:4:88 descriptors[1].rate_limit.quota warning: 'k' has a counter for each value, but Weir leases only about 1000 counters",
        '1 file, 3 rules (2 leased): 0 errors, 1 warning',
      ],
    });
  });
});
