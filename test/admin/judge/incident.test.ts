/** How long a verdict is held. */
import { readFileSync } from 'node:fs';
import { inflateRawSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { HistoryStore } from '../../../src/admin/judge/history-store.ts';
import { endIncident, holdVerdict, type IncidentState } from '../../../src/admin/judge/incident.ts';
import { MINUTE_MS, selectIncident } from '../../../src/core/counting/limit-history.ts';
import { NOW } from '../problems/fixtures.ts';

/** `P` is a page and `T` a ticket for a cut, `L` is a page for a loss, and `.` is no harm. */
function toVerdict(letter: string, now: number) {
  const doubt = letter === 'T' ? 'few' : undefined;
  if (letter === 'P' || letter === 'T')
    return { cause: 'change', ratio: 0.5, doubt, lastMs: now } as const;
  const episode = { startMs: now, seenMs: now };
  return letter === 'L' ? ({ cause: 'loss', ratio: 0.5, doubt, episode } as const) : null;
}

/**
 * Each letter is one step. At `r` the limit gets another size, and at `R` an override gives it one. At `o` it keeps its size
 * but has an override or an edit. At `c` the overrides are cleared. The result has `p` and `t` where a verdict is held, and
 * `+` between two verdicts of one step.
 */
function play(letters: string, stepMs: number): string {
  let state: IncidentState = { incident: undefined, streak: undefined };
  let limit = { version: 'cut', changedMs: NOW };
  const reported = letters.split('').map((letter, index) => {
    const now = NOW + index * stepMs;
    if (letter === 'r') limit = { ...limit, version: 'raised' };
    if (letter === 'R') limit = { version: 'raised', changedMs: now };
    if (letter === 'o') limit = { ...limit, changedMs: now };
    if (letter === 'c') limit = { version: 'cut', changedMs: NOW };
    const { verdicts, incident, streak } = holdVerdict(state, toVerdict(letter, now), limit, now);
    const next = endIncident(state.incident, limit) ?? incident;
    state = { incident: selectIncident(state.incident, next, now), streak };
    const held = (doubt: string | undefined): string => (doubt ? 't' : 'p');
    return (
      verdicts.map(({ cause, doubt }) => (cause === 'lull' ? held(doubt) : letter)).join('+') || '.'
    );
  });
  return reported.join('');
}

test.each([
  ['a page of 2 minutes is held through a lull', 'PPP..P.', 'PPPppPp'],
  ['a ticket of 2 minutes is held through a lull', 'TTT..T.', 'TTTttTt'],
  ['harm of under 2 minutes is not held', 'PP.PP.', 'PP.PP.'],
  ['a ticket does not shorten the wait for a page', 'TTPP.', 'TTPP.'],
  ['a page is held through a doubt', 'PPPTTT.', 'PPPpppp'],
  ['a ticket becomes a page', 'TTTPPP.', 'TTTP+tP+tPp'],
  ['a ticket stays open through a brief page', 'TTTP.', 'TTTP+tt'],
  ['a loss without a change is not held', 'LLLL.', 'LLLL.'],
  ['a loss pages during a held ticket', 'TTTLLL.', 'TTTL+tL+tL+tt'],
  ['a new size ends the hold', 'PPP.r.', 'PPPp..'],
  ['an override or an edit that keeps the size ends the hold', 'PPP.o.', 'PPPp..'],
  ['the hold stays ended once the override is cleared', 'PPP.o.c.', 'PPPp....'],
  ['harm after the override of a whole limit is held again', 'PPPRcPPP.', 'PPP..PPPp'],
])('%s', (_, found, expected) => {
  expect(play(found, MINUTE_MS)).toBe(expected);
});

test.each([
  ['harm that fades within 15 minutes of a repair is not held', 'PPoPP..', 'PP.PP..'],
  ['harm after a failed repair is held again', 'PPoPPP.', 'PP.PPPp'],
  ['a second repair gets 15 minutes of its own', 'PPoPoPP.', 'PP.P.PP.'],
  ['a change long after the repair does not delay a hold', 'PPo.....oPP.', 'PP.......PPp'],
])('%s', (_, found, expected) => {
  expect(play(found, 5 * MINUTE_MS)).toBe(expected);
});

test('a hold ends a day after the last harm', () => {
  expect(play('PP.P...', 8 * 60 * MINUTE_MS)).toBe('PPpPpp.');
});

test('of two incidents in the same minute, the page wins in any order', () => {
  const page = { size: 'cut', seenMs: NOW, ratio: 0.5 };
  const ticket = { ...page, doubt: 'few' };
  expect([selectIncident(page, ticket, NOW), selectIncident(ticket, page, NOW)]).toEqual([
    page,
    page,
  ]);
});

// stored-incident.json has what 0.9.0 stores 4 minutes after a cut to 6/minute, and must never be regenerated.
test('a stored history opens whole, and its incident is held until a repair', async () => {
  const text = readFileSync(new URL('./stored-incident.json', import.meta.url), 'utf8');
  const [value = ''] = Object.entries<string>(JSON.parse(text))
    .filter(([key]) => !key.includes(':index'))
    .map(([, stored]) => stored);
  const json = inflateRawSync(Buffer.from(value.replace(/^\d+/, ''), 'base64')).toString();
  const redis = { call: async () => value };
  const store = new HistoryStore({ key: 'k', redis, keyPrefix: '', hashValue: null });
  const history = await store.read('');
  expect(history).toEqual(JSON.parse(json));

  const now = NOW + 60 * MINUTE_MS;
  const judge = (incident: IncidentState['incident']) =>
    holdVerdict(
      { incident, streak: undefined },
      null,
      { version: '6 60000 6', changedMs: NOW },
      now,
    );
  const end = endIncident(history?.incident, { version: '6 60000 6', changedMs: now });
  expect(judge(history?.incident).verdicts).toMatchObject([{ cause: 'lull' }]);
  expect(judge(selectIncident(history?.incident, end, now)).verdicts).toEqual([]);
});
