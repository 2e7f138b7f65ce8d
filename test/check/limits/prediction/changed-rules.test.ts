import { expect, test } from 'vitest';
import { POOL, pair, parseEdit, rule } from './short-limits.ts';

const QUOTA = 'key: user, quota_mode: true';
const VIP = 'vip 9/d replaces: [{ name: ip }]';
const [IP, LOWER_IP] = ['ip 5/d name: ip', 'ip 1/d name: ip'];
const ATOMIC = 'charge: all_or_nothing';
const poolBy = (requests: number, isOuter: boolean) =>
  `{ key: org, value: a*, share_threshold: ${isOuter}, descriptors: [${rule(requests, `key: user, value: a*, share_threshold: ${!isOuter}`)}] }`;

/** A `loosened` edit passes unchecked. The history can pass a `resized` limit, and can only fail an `altered` one. */
test.each([
  ['a higher number', '60/m -> 61/m', 'loosened'],
  ['a shorter window', '60/m -> 60/s', 'loosened'],
  ['a removed domain', '60/m -> none', 'loosened'],
  ['a new limit in shadow mode', '-> shadow 1/m', 'loosened'],
  ['a raise of one limit of two', '60/m; ip 9/m -> 90/m; ip 9/m', 'loosened'],
  ['a raise with the same lockout', '60/m block_for: 5m -> 90/m block_for: 5m', 'loosened'],
  ['a raise of a pool', `${rule(60, POOL)} -> ${rule(90, POOL)}`, 'loosened'],
  ['a raise for a single value', 'user=ann 60/m -> user=ann 90/m', 'loosened'],
  ['a raise that stops counting rejections', `60/m -> ${ATOMIC}; 90/m`, 'loosened'],
  ['a raise that never counts them', `${ATOMIC}; 60/m -> ${ATOMIC}; 90/m`, 'loosened'],
  ['a raise that still replaces', `${IP}; ${VIP} -> ${IP}; ${VIP.replace('9', '99')}`, 'loosened'],
  ['a lower number', '60/m -> 59/m', 'resized'],
  ["a cut of a rule's second limit", `${pair(60)} -> ${pair(30)}`, 'resized'],
  ['a raise and a cut', '60/m; ip 9/m -> 90/m; ip 8/m', 'resized'],
  ['a cut of a replaced limit', `${IP}; ${VIP} -> ${LOWER_IP}; ${VIP}`, 'resized'],
  ['a raise that leaves shadow mode', 'shadow 60/m -> 90/m', 'resized'],
  ['a raise with a new lockout', '60/m -> 90/m block_for: 1h', 'resized'],
  ['a raise with a longer lockout', '60/m block_for: 5m -> 90/m block_for: 1h', 'resized'],
  ['a higher number in a longer window', '60/m -> 100/h', 'altered'],
  ['a raise with another algorithm', '60/m -> 90/m sliding', 'altered'],
  ['a raise with a lower plan', '60/m plans: { pro: 900 } -> 90/m plans: { pro: 99 }', 'altered'],
  ['a raise that pools the clients', `user=a* 60/m -> ${rule(90, POOL)}`, 'altered'],
  ['a raise that pools another level', `${poolBy(60, true)} -> ${poolBy(90, false)}`, 'altered'],
  ['a cut with a required key', '60/m -> required_keys: [org]; 59/m', 'altered'],
  ['a raise with a required key', '60/m -> required_keys: [org]; 90/m', 'observed'],
  ['a raise that counts rejections', `${ATOMIC}; 60/m -> 90/m`, 'observed'],
  [
    "a raise that counts a rule's rejections",
    `${rule(60, `key: user, ${ATOMIC}`)} -> ${rule(90, 'key: user')}`,
    'observed',
  ],
  ['a raise with another customer key', '60/m -> customer_key: user; 90/m', 'observed'],
  ['another setting', '60/m -> 60/m quota: leased', 'observed'],
  ['a new rule', '-> 60/m', 'observed'],
  ['a new domain', 'none -> 60/m', 'observed'],
  ['a new domain without rules', 'none ->', 'observed'],
  ['a required key in a domain without rules', '-> required_keys: [org]', 'observed'],
  ['a removed replacement', `${IP}; ${VIP} -> ${IP}`, 'observed'],
  ['a cut with a removed replacement', `${IP}; ${VIP} -> ${LOWER_IP}`, 'observed'],
  ['a cut with a new replacement', `${IP} -> ${LOWER_IP}; ${VIP}`, 'observed'],
  ['a cut with a new exception', '60/m -> 6/m; user=ann 60/m', 'observed'],
  ['a cut in quota mode', `${rule(60, QUOTA)} -> ${rule(6, QUOTA)}`, 'observed'],
  ['a cut of a concurrency limit', '9 slots -> 1 slots', 'observed'],
])('%s', (_, edit, expected) => {
  const { isOnlyLoosened, tightened, domains } = parseEdit(edit);
  const kinds = tightened.map(({ isOnlyResized }) => (isOnlyResized ? 'resized' : 'altered'));
  expect(isOnlyLoosened ? 'loosened' : kinds.join() || 'observed').toBe(expected);
  expect(domains).toEqual(['shop']);
});
