/** Replays recorded failovers of real Sentinels, and checks which primary SentinelView chooses and when. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseSentinelReport } from '../../../../src/counters/redis/sentinel/sentinel-replies.ts';
import {
  SentinelView,
  type ServerRole,
} from '../../../../src/counters/redis/sentinel/sentinel-view.ts';

const ROLES: Readonly<Record<string, ServerRole>> = {
  master: 'primary',
  slave: 'replica',
  silent: 'failed',
};
/** The role polling interval, and the maximum age of a Sentinel's reply. */
const POLL_MS = 50;
const REPLY_AGE_MS = 250;

interface Recorded {
  readonly ms: number;
  readonly node: string;
  readonly observation: string;
}

function loadRecording(name: string): Recorded[] {
  const url = new URL(`../recordings/${name}.txt`, import.meta.url);
  const lines = readFileSync(url, 'utf8').split('\n');
  return lines
    .filter((line) => /^\d/.test(line))
    .map((line) => {
      const [, ms = '', node = '', observation = ''] = /^(\d+) (\w+) (.*)$/.exec(line) ?? [];
      return { ms: Number(ms), node, observation };
    });
}

/** Converts a recorded line into the Sentinel's two replies, and parses them. */
function toReport(observation: string) {
  const [primary = '', ...others] = observation.split(' | ');
  const [port = '', flags = '', state = '', epoch = ''] = primary.split(' ');
  const failover = state === '-' ? [] : ['failover-state', state];
  const master = ['ip', 'r', 'port', port, 'flags', flags, ...failover, 'config-epoch', epoch];
  const replicas = others.map((other) => {
    const [replicaPort = '', replicaFlags = ''] = other.split(' ');
    return ['ip', 'r', 'port', replicaPort, 'flags', replicaFlags];
  });
  return parseSentinelReport(master, replicas);
}

/** Returns `<ms> <port>` for each primary chosen. */
function replay(records: readonly Recorded[]): string[] {
  const view = new SentinelView();
  const roles = new Map<string, ServerRole>();
  const choices: string[] = [];
  let isSearching = true;
  const poll = (now: number): void => {
    for (const [server, role] of roles) view.recordRole(server, role);
    const other = isSearching ? null : view.findNewPrimary(now);
    if (other !== null) {
      view.commit(other, now);
      isSearching = true;
      view.beginSearch(now);
      for (const [server, role] of roles) view.recordRole(server, role);
    }
    const chosen = isSearching ? view.choose(now) : null;
    if (chosen === null) return;
    view.commit(chosen, now);
    isSearching = false;
    choices.push(`${now} ${chosen.port}`);
  };
  const endMs = (records.at(-1) as Recorded).ms + POLL_MS;
  view.beginSearch(0);
  for (let [now, index] = [0, 0]; now <= endMs; now += 1) {
    for (; records[index]?.ms === now; index += 1) {
      const { node, observation } = records[index] as Recorded;
      if (node.startsWith('s')) view.recordReport(node, toReport(observation), now);
      else roles.set(`r:${node.slice(1)}`, ROLES[observation] as ServerRole);
      // The connection to a silent primary is lost, which starts a search.
      if (observation === 'silent' && choices.at(-1)?.endsWith(` ${node.slice(1)}`) === true) {
        isSearching = true;
        view.beginSearch(now);
      }
      if (node.startsWith('s')) poll(now);
    }
    if (now % POLL_MS === 0) poll(now);
  }
  return choices;
}

const withoutFreeze = ({ node, observation, ms }: Recorded): boolean =>
  !(node === 'r2' && ((observation === 'silent' && ms < 5000) || ms === 5180));
const delayNode = (node: string) => (record: Recorded) =>
  record.node === node ? { ...record, ms: record.ms + REPLY_AGE_MS } : record;
const byTime = (record: Recorded, other: Recorded): number => record.ms - other.ms;

test.each([
  ['as recorded', loadRecording('second-wins'), ['2 1', '1500 2', '2800 3']],
  [
    'even if the first promoted replica keeps claiming the role',
    loadRecording('second-wins').filter(withoutFreeze),
    ['2 1', '1500 2', '3270 3'],
  ],
  [
    'even if one Sentinel reports late',
    loadRecording('second-wins').filter(withoutFreeze).map(delayNode('s3')).sort(byTime),
    ['2 1', '1478 2', '3270 3'],
  ],
])('follows the second failover when it wins, %s', (_, records, expected) => {
  expect(replay(records)).toEqual(expected);
});

test('follows the first failover as soon as its Sentinel reports that it won', () => {
  expect(replay(loadRecording('first-wins'))).toEqual(['2 1', '1600 3', '2900 2', '3687 3']);
});
