import { expect, test } from 'vitest';
import { findNearestKeys } from '../../src/core/nearest-keys.ts';

test.each([
  ['USER', ['PATH', 'user'], 'user'],
  ['user', ['path', 'organization,user'], 'organization,user'],
  ['ip,route', ['ip', 'ip,route,user', 'route,ip'], 'route,ip'],
  ['users', ['path', 'user'], 'user'],
  ['user', [], null],
])('the nearest keys to %s among %j are %s', (sent, candidates, nearest) => {
  expect(findNearestKeys(sent, candidates)).toBe(nearest);
});
