/** The API requests that `weir override` builds from its arguments, and the arguments that admin commands reject. */
import { json } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { startHttpServer } from '../integration/http-server.ts';
import { weirAsync } from './run-weir.ts';

const REASON = ['--reason', 'ticket'];

/** Runs `weir override` against a server that records the request. */
async function recordRequest(args: readonly string[], env = {}) {
  const requests: object[] = [];
  const { address } = await startHttpServer((request, response) => {
    void json(request).then((body) => {
      const method = request.url?.split('/').at(-1);
      // Before a client's override, the command searches for the client's rejected requests.
      if (method !== 'ListRejections')
        requests.push({ method, body, token: request.headers.authorization });
      return response.end('{"overrides":[],"effects":[],"cleared":[]}');
    });
  });
  const { code, errors } = await weirAsync(['override', ...args, '--server', address], { env });
  expect({ code, errors, requests: requests.length }).toEqual({ code: 0, errors: [], requests: 1 });
  return requests[0];
}

test('builds the API request from the arguments', async () => {
  expect(await recordRequest(['list'])).toEqual({
    method: 'ListOverrides',
    body: { pageSize: 200 },
  });
  const entries = [
    { key: 'user', value: 'a,b' },
    { key: 'x', value: '1' },
  ];
  expect(
    await recordRequest(['set', 'shop', 'user=a\\,b,x=1', '--limit', 'steady=5/hour', ...REASON]),
  ).toEqual({
    method: 'SetOverride',
    body: {
      override: {
        target: { domain: 'shop', rule: 'steady', entries },
        limit: '5/hour',
        by: 'bob',
        reason: 'ticket',
      },
      lasts: '3600s',
    },
  });
  const args = ['path_/a', '--scale', '0.5', '--for', '90m', '--dry-run', '--json', ...REASON];
  expect(await recordRequest(['set', 'shop', ...args])).toMatchObject({
    body: {
      override: { target: { domain: 'shop', rule: 'path_/a' }, scale: 0.5 },
      lasts: '5400s',
      validateOnly: true,
    },
  });
  expect(await recordRequest(['clear', 'shop', '--by', 'ann', '--reason=-x'])).toEqual({
    method: 'ClearOverrides',
    body: { target: { domain: 'shop' }, by: 'ann', reason: '-x', maxListed: 200 },
  });
});

test('an empty WEIR_TOKEN_FILE means no token', async () => {
  expect(await recordRequest(['list'], { WEIR_TOKEN_FILE: '' })).toMatchObject({
    token: undefined,
  });
});

test.each([
  ['set shop two --scale slow=2', 'two.slow'],
  ['set shop two --limit two.slow=2', 'two.slow'],
  ['set shop two.slow --limit slow=2', 'two.slow'],
  ['set shop two --limit two=2', 'two'],
  ['clear shop two=1 --limit slow', 'slow'],
  ['clear shop two=1 --scale slow=2', 'slow'],
  ['clear shop two=1 --limit 5000/hour', ''],
  ['clear shop two --scale 0.5', 'two'],
])("override %s targets the rule '%s'", async (line, rule) => {
  const request = await recordRequest([...line.split(' '), ...REASON]);
  const path = line.startsWith('set') ? 'body.override.target.rule' : 'body.target.rule';
  // An empty field is omitted from the JSON.
  if (rule === '') expect(request).not.toHaveProperty(path);
  else expect(request).toHaveProperty(path, rule);
});

test.each([
  ['override', 'missing command: expected one of list, set, clear'],
  ['override lsit', "unknown command 'lsit' (Did you mean list?)"],
  ['override list a b', "too many arguments for 'list'"],
  ['override set --mode open --reason x', "missing required argument 'domain'"],
  ['override set a --reason x', 'specify exactly one of --limit, --scale and --mode'],
  ['override set a --mode open --limit 5 --reason x', 'specify exactly one of --limit'],
  ['override set a --mode open', "required option '--reason <text>' not specified"],
  ['override set a --scale much --reason x', "invalid --scale 'much'"],
  ['override set a --mode open --for 30d --reason x', 'the maximum is 24h. For a longer change'],
  ['override set a --mode open --for 1day --reason x', "invalid --for '1day'"],
  ['override set a =b --mode open --reason x', "'=b'"],
  ['override set a --mode open --reason --dry-run', '--reason requires a value'],
  ['override clear a b c --reason x', "too many arguments for 'clear'"],
  ['override clear a --force --reason x', "unknown option '--force'"],
  ['override set a --mode open --all --reason x', "unknown option '--all'"],
  ['override clear a --for 1h --reason x', "unknown option '--for'"],
  [
    'override set a b --limit 5 --limit=6 --reason x',
    "--limit accepts one value, but got '5' and '6'",
  ],
  ['counter get a b=c --hits 1', "unknown option '--hits'"],
  ['counter credit a b=c --hits 0 --reason r', "invalid --hits '0': expected an integer from 1 to"],
  ['explain a b=c --merge-domains', '--merge-domains cannot be used without --config'],
])('weir %s is a usage error', async (line, message) => {
  const { code, errors } = await weirAsync(line.split(' '));
  expect(code).toBe(2);
  expect(errors).toEqual([expect.stringContaining(message), expect.stringMatching(/^Try 'weir /)]);
});
