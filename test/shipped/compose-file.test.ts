import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse } from 'yaml';

type Services = Record<string, { image: string; build?: string; pull_policy?: string }>;

// Compose builds in parallel, and the containerd image store fails the second export of a tag.
test('compose.yaml builds the weir image once, and its other user never pulls it', () => {
  const text = readFileSync(new URL('../../compose.yaml', import.meta.url), 'utf8');
  const services: Services = parse(text).services;
  const users = Object.values(services).filter(({ image }) => image === 'weir');
  expect(users.map(({ build, pull_policy }) => build ?? pull_policy)).toEqual(['.', 'never']);
});
