/** Google's real library, against an imitation of its servers on loopback. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { GoogleTokens } from '../../../../src/counters/redis/connection/google-token.ts';
import { freePort } from '../../../support/free-ports.ts';
import { GOOGLE_TOKEN, useGoogleMock } from '../../../support/servers/google-mock.ts';

const TOKEN_PATH =
  '/computeMetadata/v1/instance/service-accounts/default/token?scopes=https://www.googleapis.com/auth/cloud-platform';
const PATIENT = { loginMs: 60_000, fetchMs: 60_000, failureMs: 0, refusalMs: 60_000 };

test('logins share one request to the metadata server, and send it nothing else', async () => {
  const { requests } = await useGoogleMock();
  const tokens = new GoogleTokens();
  const results = [...(await Promise.all([tokens.get(), tokens.get()])), await tokens.get()];
  expect(results).toEqual([GOOGLE_TOKEN, GOOGLE_TOKEN, GOOGLE_TOKEN]);
  expect(requests).toEqual([TOKEN_PATH]);
});

test('a token is replaced in its last 225 s, and no sooner', async () => {
  const { behavior } = await useGoogleMock();
  const tokens = new GoogleTokens();
  const offer = (token: string, seconds: number): Promise<string> => {
    Object.assign(behavior, { token, seconds });
    return tokens.get();
  };
  const results = [await offer('a', 225), await offer('b', 225), await offer('c', 260)];
  expect([...results, await offer('d', 3600)]).toEqual(['a', 'b', 'c', 'c']);
});

test('a refused token is fetched again, but not after every refusal', async () => {
  const { behavior } = await useGoogleMock();
  const tokens = new GoogleTokens(PATIENT);
  const results: string[] = [];
  for (const token of ['a', 'b', 'c']) {
    behavior.token = token;
    results.push(await tokens.get());
    tokens.discardRefused();
  }
  expect(results).toEqual(['a', 'b', 'b']);
});

test('HTTPS_PROXY does not apply to the metadata server', async () => {
  await useGoogleMock();
  vi.stubEnv('HTTPS_PROXY', `http://127.0.0.1:${await freePort()}`);
  for (const name of ['NO_PROXY', 'no_proxy']) vi.stubEnv(name, undefined);
  expect(await new GoogleTokens().get()).toBe(GOOGLE_TOKEN);
});

test('a login stops waiting, and its fetch serves a later login', async () => {
  const google = await useGoogleMock();
  google.behavior.state = 'silent';
  const tokens = new GoogleTokens({ ...PATIENT, loginMs: 50 });
  await expect(tokens.get()).rejects.toThrow('no Google credentials (no response in 0.05 s)');
  await expect.poll(() => google.requests).toHaveLength(1);
  google.release();
  await expect.poll(() => tokens.get()).toBe(GOOGLE_TOKEN);
  expect(google.requests).toHaveLength(1);
});

test('a fetch that hangs is abandoned', async () => {
  const google = await useGoogleMock();
  google.behavior.state = 'silent';
  const tokens = new GoogleTokens({ ...PATIENT, fetchMs: 500 });
  const failed = expect(tokens.get()).rejects.toThrow('no token in 0.5 s');
  await Promise.all([failed, expect.poll(() => google.requests).toHaveLength(1)]);
  google.behavior.state = 'working';
  await expect.poll(() => tokens.get()).toBe(GOOGLE_TOKEN);
  google.release();
});

test('logins share a recent failure', async () => {
  const google = await useGoogleMock();
  google.behavior.state = 'denying';
  const tokens = new GoogleTokens({ ...PATIENT, failureMs: 60_000 });
  const failure = {
    code: 'GCP_CREDENTIALS',
    message: expect.stringContaining('no service account'),
  };
  await expect(tokens.get()).rejects.toMatchObject(failure);
  await expect(tokens.get()).rejects.toMatchObject(failure);
  expect(google.requests).toHaveLength(1);
});

test('a credentials file takes precedence, is never quoted, and applies once it is corrected', async () => {
  const google = await useGoogleMock();
  const path = google.writeCredentials();
  vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', path);
  writeFileSync(path, '{"private_key": secret}');
  const tokens = new GoogleTokens(PATIENT);
  await expect(tokens.get()).rejects.toThrow('(the credentials file is not JSON)');
  google.writeCredentials();
  expect(await tokens.get()).toBe(GOOGLE_TOKEN);
  expect(google.requests).toEqual(['/v1/token']);
});
