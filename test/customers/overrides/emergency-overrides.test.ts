/** Validation, expiry and auditing of overrides. */

import { beforeEach, describe, expect, it } from 'vitest';
import type { DomainRules } from '../../../src/core/rules/domain-rules.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import { ActiveOverrides } from '../../../src/customers/overrides/active-overrides.ts';
import { OverrideController } from '../../../src/customers/overrides/override-controller.ts';
import {
  BY_LENGTH_MAX,
  NO_OVERRIDES,
  OVERRIDE_DOMAINS_MAX,
  OVERRIDE_MS_MAX,
  type OverrideSet,
  REASON_LENGTH_MAX,
  SCALE_FACTOR_MAX,
} from '../../../src/customers/overrides/override-set.ts';
import { Operator } from '../../support/operator.ts';
import { compileDomain } from '../../support/rules.ts';

const NOW = 1_800_000_000_000;
const HOUR_MS = 3_600_000;

function compileDomains(): ReadonlyMap<string, DomainRules> {
  const rules = [
    { key: 'a', limit: '10/hour', children: [{ key: 'b', limit: { name: 'deep' } }] },
    { key: 'free', limit: { unlimited: true, name: 'gratis' } },
    ...Array.from({ length: 80 }, (_, n) => ({ key: 'r', value: `${n}`, limit: '1/hour' })),
  ];
  const names = ['d', ...Array.from({ length: 80 }, (_, n) => `d${n}`)];
  const domains = new Map(names.map((name) => [name, compileDomain(name, rules)]));
  // The remaining domains only fill the cap, so they can share their rules.
  for (let n = 80; n < OVERRIDE_DOMAINS_MAX; n += 1)
    domains.set(`d${n}`, domains.get('d0') as DomainRules);
  return domains;
}

const DOMAINS = compileDomains();

class Fixture {
  wall = NOW;
  monotonic = 50;
  current: RuleSet | null;
  readonly audited: string[] = [];
  timer: { readonly dueAt: number; readonly task: () => void } | null = null;
  readonly overrides: Operator;
  /** The last set that was sent to the workers. */
  sent: OverrideSet = NO_OVERRIDES;

  constructor() {
    this.current = { version: 1, domains: DOMAINS, brokenDomains: new Set(['broken']) };
    const { current } = this;
    const controller = new OverrideController({
      rules: { current },
      nearLimitRatio: 0.8,
      wallNow: () => this.wall,
      monotonicNow: () => this.monotonic,
      onChange: (set) => {
        this.sent = set;
      },
      scheduleOnce: (ms, task) => {
        expect(this.timer).toBeNull();
        const timer = { dueAt: this.monotonic + ms, task };
        this.timer = timer;
        return () => {
          if (this.timer === timer) this.timer = null;
        };
      },
      onAudit: ({ change, override: { domain, what }, by, reason }) => {
        const effect =
          what.kind === 'force'
            ? what.mode
            : `${what.rule} x ${what.kind === 'scale' ? what.factor : what.requests}`;
        this.audited.push(`${change} ${domain} ${effect}: ${by}, ${reason}`);
      },
    });
    this.overrides = new Operator(controller);
  }

  /** Advances both clocks, and fires the timer when it is due. */
  advance(ms: number): void {
    const end = this.monotonic + ms;
    while (this.timer !== null && this.timer.dueAt <= end) {
      const { dueAt, task } = this.timer;
      this.timer = null;
      this.wall += dueAt - this.monotonic;
      this.monotonic = dueAt;
      task();
    }
    this.wall += end - this.monotonic;
    this.monotonic = end;
  }

  terms(ms = HOUR_MS) {
    return { untilMs: this.wall + ms, by: 'ann', reason: 'redis is slow' };
  }
}

let fixture: Fixture;
beforeEach(() => {
  fixture = new Fixture();
});

describe('an override', () => {
  it('is audited when it is set, and listed with its author and expiry', () => {
    const { overrides } = fixture;
    expect(overrides.force('d', 'open', fixture.terms())).toBeNull();
    expect(overrides.scale('d', 'deep', 0.5, fixture.terms(5))).toBeNull();
    expect(fixture.audited).toEqual([
      'set d open: ann, redis is slow',
      'set d deep x 0.5: ann, redis is slow',
    ]);
    const author = { by: 'ann', reason: 'redis is slow' };
    expect(overrides.list()).toEqual([
      { domain: 'd', what: { kind: 'force', mode: 'open' }, untilMs: NOW + HOUR_MS, ...author },
      {
        domain: 'd',
        what: { kind: 'scale', rule: 'deep', factor: 0.5 },
        untilMs: NOW + 5,
        ...author,
      },
    ]);
    expect(overrides.active.find('d')?.forced).toBe('open');
    expect(overrides.active.find('d1')).toBeNull();
  });

  it('replaces an earlier one of the same target', () => {
    const { overrides } = fixture;
    overrides.force('d', 'open', fixture.terms(5));
    overrides.force('d', 'closed', fixture.terms());
    overrides.scale('d', 'a', 2, fixture.terms());
    overrides.scale('d', 'a', 3, fixture.terms());
    fixture.advance(10);
    expect(overrides.list().map(({ what }) => what)).toEqual([
      { kind: 'force', mode: 'closed' },
      { kind: 'scale', rule: 'a', factor: 3 },
    ]);
  });

  it('expires without traffic, and each expiry is audited', () => {
    const { overrides } = fixture;
    overrides.force('d', 'closed', fixture.terms(1000));
    overrides.scale('d', 'a', 2, fixture.terms(2000));
    overrides.force('d1', 'local', fixture.terms(2000));
    fixture.advance(999);
    expect(fixture.audited).toHaveLength(3);
    fixture.advance(1);
    expect(fixture.audited.at(-1)).toBe('expired d closed: ann, redis is slow');
    expect(overrides.active.find('d')).toMatchObject({ forced: null });
    fixture.advance(1000);
    expect(fixture.audited.slice(4)).toEqual([
      'expired d a x 2: ann, redis is slow',
      'expired d1 local: ann, redis is slow',
    ]);
    expect([overrides.active.find('d'), overrides.list(), fixture.timer]).toEqual([null, [], null]);
  });

  it('expires even if the timer fires slightly early', () => {
    fixture.overrides.force('d', 'closed', fixture.terms(1000));
    fixture.monotonic += 999.4;
    fixture.wall += 999;
    const { timer } = fixture;
    fixture.timer = null;
    timer?.task();
    expect(fixture.audited).toHaveLength(1);
    fixture.advance(1);
    expect(fixture.audited.slice(1)).toEqual(['expired d closed: ann, redis is slow']);
  });

  it('expires once if it was set twice', () => {
    const terms = fixture.terms(1000);
    for (const _ of [1, 2]) fixture.overrides.force('d', 'closed', terms);
    fixture.wall -= HOUR_MS;
    fixture.advance(1000);
    expect(fixture.audited.slice(2)).toEqual(['expired d closed: ann, redis is slow']);
    expect(fixture.overrides.list()).toEqual([]);
  });

  it.each([
    ['a request', () => fixture.overrides.active.find('d')],
    ['the list', () => fixture.overrides.list()],
    ['another override', () => fixture.overrides.force('d1', 'open', fixture.terms())],
  ])('is expired for %s even if the timer is late', (_name, access) => {
    fixture.overrides.force('d', 'closed', fixture.terms(1000));
    fixture.monotonic += 1000;
    fixture.wall += 1000;
    access();
    expect(fixture.audited).toContain('expired d closed: ann, redis is slow');
    expect(fixture.overrides.active.find('d')).toBeNull();
  });

  it('keeps its duration when the wall clock is stepped', () => {
    fixture.overrides.force('d', 'closed', fixture.terms(1000));
    fixture.wall += HOUR_MS;
    expect(fixture.overrides.active.find('d')).not.toBeNull();
    fixture.wall -= 2 * HOUR_MS;
    fixture.advance(1000);
    expect(fixture.overrides.active.find('d')).toBeNull();
  });

  it('is cleared with its domain, which requires an author and a reason', () => {
    const { overrides } = fixture;
    overrides.force('d', 'open', fixture.terms());
    overrides.scale('d', 'a', 0, fixture.terms());
    overrides.force('d1', 'open', fixture.terms());
    expect(overrides.clear('d', { by: 'bob', reason: 'redis is back' })).toBeNull();
    expect(fixture.audited.slice(3)).toEqual([
      'cleared d open: bob, redis is back',
      'cleared d a x 0: bob, redis is back',
    ]);
    expect([overrides.active.find('d'), overrides.active.find('d1')?.forced]).toEqual([
      null,
      'open',
    ]);
    expect(overrides.clear('d', { by: 'bob', reason: 'x' })).toBe("domain: 'd' has no override");
    expect(overrides.clear('d1', { by: '', reason: 'x' })).toBe('by: must not be empty');
  });
});

describe('validation', () => {
  const formatTooLong = (name: string, max: number): string =>
    `${name}: is longer than ${max} characters`;

  it.each<[string, Partial<Parameters<Operator['force']>[2]>, string]>([
    ['a past time', { untilMs: NOW }, 'until: is in the past'],
    [
      'a time too far ahead',
      { untilMs: NOW + OVERRIDE_MS_MAX + 1 },
      'until: must be at most 24 hours ahead',
    ],
    ['an invalid time', { untilMs: Number.NaN }, 'until: must be a time in milliseconds, not NaN'],
    [
      'a fractional time',
      { untilMs: NOW + 0.5 },
      `until: must be a time in milliseconds, not ${NOW}`,
    ],
    ['an empty author', { by: ' ' }, 'by: must not be empty'],
    ['an empty reason', { reason: '' }, 'reason: must not be empty'],
    ['a long author', { by: 'x'.repeat(BY_LENGTH_MAX + 1) }, formatTooLong('by', BY_LENGTH_MAX)],
    [
      'a long reason',
      { reason: 'x'.repeat(REASON_LENGTH_MAX + 1) },
      formatTooLong('reason', REASON_LENGTH_MAX),
    ],
  ])('rejects %s, and changes nothing', (_name, changed, error) => {
    const terms = { ...fixture.terms(), ...changed };
    const errors = [
      fixture.overrides.force('d', 'open', terms),
      fixture.overrides.scale('d', 'a', 1, terms),
    ];
    for (const message of errors) expect(message).toContain(error);
    expect([fixture.audited, fixture.overrides.list(), fixture.overrides.active.find('d')]).toEqual(
      [[], [], null],
    );
  });

  it('accepts the maximum duration and text lengths', () => {
    const by = 'x'.repeat(BY_LENGTH_MAX);
    const reason = 'x'.repeat(REASON_LENGTH_MAX);
    const terms = { untilMs: NOW + OVERRIDE_MS_MAX, by, reason };
    expect(fixture.overrides.force('d', 'open', terms)).toBeNull();
  });

  it.each([-0.1, SCALE_FACTOR_MAX + 0.1, Number.NaN, Number.POSITIVE_INFINITY, '2' as never])(
    'rejects the factor %s, and states the valid range',
    (factor) => {
      const error = fixture.overrides.scale('d', 'a', factor, fixture.terms());
      const formatted = typeof factor === 'string' ? `'${factor}'` : factor;
      expect(error).toBe(`factor: must be a number from 0 to 1000, not ${formatted}`);
    },
  );

  it('rejects an unknown mode, and lists the valid ones', () => {
    const error = fixture.overrides.force('d', 'opne' as never, fixture.terms());
    expect(error).toBe("mode: must be open, closed, local, not 'opne'");
  });

  it.each(['nowhere', 'broken', '', 'x'.repeat(200)])('rejects the unknown domain %j', (domain) => {
    const quoted = domain.length > 80 ? `'${'x'.repeat(79)}…` : `'${domain}'`;
    const error = `domain: no active limits file defines ${quoted}`;
    expect(fixture.overrides.force(domain, 'open', fixture.terms())).toBe(error);
    expect(fixture.overrides.scale(domain, 'a', 1, fixture.terms())).toBe(error);
  });

  it.each([
    ['b', "rule: the domain 'd' has no rule named 'b'; available: a, deep, "],
    ['', "rule: the domain 'd' has no rule named ''; available: a, deep, "],
    ['free', "rule: 'free' is unlimited and cannot be overridden"],
    ['gratis', "rule: 'gratis' is unlimited and cannot be overridden"],
  ])('rejects the rule %j', (rule, error) => {
    expect(fixture.overrides.scale('d', rule, 1, fixture.terms())).toContain(error);
  });

  it.each(['a', 'a.b', 'deep', 'r_79'])('accepts the rule %j', (rule) => {
    expect(fixture.overrides.scale('d', rule, 1, fixture.terms())).toBeNull();
  });

  it('rejects one domain too many, until another is cleared', { tags: 'slow' }, () => {
    const { overrides } = fixture;
    for (let n = 0; n < OVERRIDE_DOMAINS_MAX; n += 1) {
      expect(overrides.force(`d${n}`, 'open', fixture.terms())).toBeNull();
    }
    expect(overrides.force('d', 'open', fixture.terms())).toBe(
      'too many domains with overrides: the maximum is 1000. Clear the overrides of one domain',
    );
    expect(overrides.scale('d0', 'r_0', 3, fixture.terms())).toBeNull();
    expect(overrides.force('d0', 'closed', fixture.terms())).toBeNull();
    overrides.clear('d0', { by: 'bob', reason: 'room' });
    expect(overrides.force('d', 'open', fixture.terms())).toBeNull();
  });
});

describe('the override set', () => {
  it('is applied by another process regardless of its clocks', () => {
    const { overrides } = fixture;
    overrides.force('d', 'closed', fixture.terms(1000));
    overrides.scale('d', 'a', 2, fixture.terms());
    let [wall, monotonic] = [NOW, 7];
    const clocks = { wallNow: () => wall, monotonicNow: () => monotonic };
    const worker = new ActiveOverrides({ nearLimitRatio: 0.8, ...clocks });
    worker.put(structuredClone(fixture.sent));
    expect(worker.find('d')).toMatchObject({ forced: 'closed' });
    const before = fixture.sent;
    overrides.clear('d', { by: 'bob', reason: 'redis is back' });
    overrides.force('d1', 'open', fixture.terms());
    worker.put(structuredClone(fixture.sent));
    // An older set arrives late.
    worker.put(structuredClone(before));
    expect([worker.find('d'), worker.find('d1')?.forced]).toEqual([null, 'open']);
    wall -= HOUR_MS;
    monotonic += HOUR_MS - 1;
    expect(worker.find('d1')).not.toBeNull();
    monotonic += 1;
    expect(worker.find('d1')).toBeNull();
  });
});
