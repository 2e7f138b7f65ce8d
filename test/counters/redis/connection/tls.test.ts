/** Tests TLS against a real Redis and Sentinel, with the certificates in test/protocol/tls. */
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import {
  type RedisTls,
  readRedisTls,
} from '../../../../src/counters/redis/connection/redis-tls.ts';
import { sendCharge } from '../../../contract/charges.ts';
import { resolvePem } from '../../../protocol/tls/pems.ts';
import { Child, until } from '../../../support/child.ts';
import { freePort } from '../../../support/free-ports.ts';
import { findRedisProgram } from '../../../support/programs.ts';
import { connectRedis } from '../../../support/redis/redis-access.ts';
import { buildTlsArgs, SKIPS_TLS_TESTS, startTlsRedis } from '../../../support/redis/tls-redis.ts';
import { openStore } from '../fixture.ts';

const home = mkdtempSync(join(tmpdir(), 'weir-redis-tls-'));
afterAll(() => rmSync(home, { recursive: true, force: true }));

const CA: RedisTls = {
  caPath: resolvePem('ca'),
  certPath: null,
  keyPath: null,
  skipsHostnameVerification: false,
};
const WITH_CLIENT: RedisTls = {
  ...CA,
  certPath: resolvePem('envoy'),
  keyPath: resolvePem('envoy.key'),
};

/** These stores would retry forever, so stop at the first error. */
const REFUSED = { expectsError: true };

describe('TLS to Redis', { skip: SKIPS_TLS_TESTS }, () => {
  test('counts if the certificate is from the configured CA', async () => {
    await using redis = await startTlsRedis();
    await using opened = await openStore({ port: redis.tlsPort, tls: CA });
    expect(opened.failure).toBeNull();
    expect(await sendCharge(opened.store, { key: 'k' })).toBe('0>1');
  });

  test('presents a client certificate if the server requires one', { tags: 'slow' }, async () => {
    await using redis = await startTlsRedis('server', true);
    await using without = await openStore({ port: redis.tlsPort, tls: CA, ...REFUSED });
    expect(without.failure).not.toBe('connected');
    await using opened = await openStore({ port: redis.tlsPort, tls: WITH_CLIENT });
    expect(opened.failure).toBeNull();
    expect(await sendCharge(opened.store, { key: 'k' })).toBe('0>1');
  });

  test.each([
    ['from another CA', 'server', { ...CA, caPath: resolvePem('stranger') }, /certificate/],
    ['from an unknown CA', 'server', { ...CA, caPath: null }, /certificate/],
    ['for another name', 'envoy', CA, /does not match certificate's altnames/],
  ])('rejects a certificate %s', { tags: 'slow' }, async (_what, certificate, tls, text) => {
    await using redis = await startTlsRedis(certificate);
    await using opened = await openStore({ port: redis.tlsPort, tls, ...REFUSED });
    expect(opened.failure).toMatch(text);
    expect(opened.events.map(({ row }) => row?.name)).toContain('tls');
    expect(opened.store.isHealthy).toBe(false);
  });

  test('still verifies the CA if host name verification is skipped', async () => {
    await using redis = await startTlsRedis('envoy');
    const skips = { skipsHostnameVerification: true };
    await using opened = await openStore({ port: redis.tlsPort, tls: { ...CA, ...skips } });
    expect(opened.failure).toBeNull();
    expect(await sendCharge(opened.store, { key: 'k' })).toBe('0>1');
    const tls = { ...CA, ...skips, caPath: resolvePem('stranger') };
    await using stranger = await openStore({ port: redis.tlsPort, tls, ...REFUSED });
    expect(stranger.failure).toMatch(/certificate/);
  });

  test('uses rotated files on the next attempt', { tags: 'slow' }, async () => {
    await using redis = await startTlsRedis();
    const caPath = join(home, 'rotated.pem');
    copyFileSync(resolvePem('stranger'), caPath);
    const tls = { ...CA, caPath };
    await using opened = await openStore({ port: redis.tlsPort, tls, ...REFUSED, retryMaxMs: 100 });
    expect(opened.failure).not.toBeNull();
    // The file is briefly missing, as during a rotation.
    rmSync(caPath);
    await until(
      () => opened.events.map(({ text }) => text),
      (texts) => texts.some((text) => text.includes(`${caPath}: cannot be read: ENOENT`)),
    );
    copyFileSync(resolvePem('ca'), caPath);
    await expect.poll(() => opened.store.isHealthy).toBe(true);
    expect(await sendCharge(opened.store, { key: 'k' })).toBe('0>1');

    // Files that have worked are read again too.
    copyFileSync(resolvePem('stranger'), caPath);
    const seen = opened.events.length;
    await connectRedis(redis.server.port).call('CLIENT', 'KILL', 'TYPE', 'normal');
    await expect
      .poll(() =>
        opened.events
          .slice(seen)
          .map(({ text }) => text)
          .join(),
      )
      .toContain('certificate');
    copyFileSync(resolvePem('ca'), caPath);
    await expect.poll(() => opened.store.isHealthy).toBe(true);
    expect(await sendCharge(opened.store, { key: 'k' })).toBe('1>2');
  });

  test('classifies the error if only one side uses TLS', { tags: 'slow' }, async () => {
    await using redis = await startTlsRedis();
    // A plain server may never reply to the TLS handshake.
    const impatient = { ...REFUSED, connectTimeoutMs: 1000 };
    await using tls = await openStore({ port: redis.server.port, tls: CA, ...impatient });
    expect(tls.failure).not.toBeNull();
    await using plain = await openStore({ port: redis.tlsPort, ...REFUSED });
    expect(plain.failure).not.toBeNull();
    const expectedClasses = ['tls', 'reset', 'lost', 'protocol', 'timed_out'];
    for (const { row } of [...tls.events, ...plain.events])
      expect(expectedClasses).toContain(row?.name);
  });

  test('uses TLS for the Sentinels too', { tags: 'slow' }, async () => {
    await using redis = await startTlsRedis();
    const port = await freePort();
    const file = join(home, 'sentinel.conf');
    const toConfigLines = (args: string[]) => args.join(' ').replaceAll('--', '\n');
    writeFileSync(
      file,
      [
        `port 0\nbind 127.0.0.1\ndir ${home}\ntls-replication yes\ntls-auth-clients no`,
        toConfigLines(buildTlsArgs(port, 'server')),
        `sentinel monitor rl 127.0.0.1 ${redis.tlsPort} 1\n`,
      ].join('\n'),
    );
    const child = new Child({
      command: [findRedisProgram(), file, '--sentinel'],
      env: process.env,
    });
    const address = { primary: 'rl', sentinels: [{ host: '127.0.0.1', port }] };
    await using opened = await openStore({ address, tls: CA });
    expect(opened.failure).toBeNull();
    expect(opened.events.at(-1)).toMatchObject({ address: `127.0.0.1:${redis.tlsPort}` });
    expect(await sendCharge(opened.store, { key: 'k' })).toBe('0>1');
    await child.stop('SIGKILL');
  });
});

describe('TLS files', () => {
  const garbage = join(home, 'garbage.pem');
  writeFileSync(garbage, 'no certificate');

  test.each<[Partial<RedisTls>, string | RegExp]>([
    [{ caPath: '/nowhere.pem' }, 'REDIS_TLS_CACERT=/nowhere.pem: cannot be read: ENOENT'],
    [{ caPath: home }, `REDIS_TLS_CACERT=${home}: cannot be read: EISDIR`],
    [{ caPath: garbage }, `REDIS_TLS_CACERT=${garbage}: invalid PEM: `],
    [{ ...WITH_CLIENT, certPath: garbage }, `REDIS_TLS_CLIENT_CERT=${garbage}: invalid PEM: `],
    [{ ...WITH_CLIENT, keyPath: garbage }, `REDIS_TLS_CLIENT_KEY=${garbage}: invalid PEM: `],
    [
      { ...WITH_CLIENT, keyPath: resolvePem('server.key') },
      /REDIS_TLS_CLIENT_KEY=.*: the key does not match REDIS_TLS_CLIENT_CERT/,
    ],
  ])('rejects %j with %s', (value, text) => {
    expect(() => readRedisTls({ ...CA, ...value })).toThrow(text);
  });

  test('shares one context between connections until the configuration changes', () => {
    const { secureContext, checkServerIdentity } = readRedisTls(WITH_CLIENT);
    expect(checkServerIdentity).toBeUndefined();
    expect(readRedisTls({ ...WITH_CLIENT }).secureContext).toBe(secureContext);
    const other = readRedisTls({ ...CA, skipsHostnameVerification: true });
    expect(other.secureContext).not.toBe(secureContext);
    expect(other.checkServerIdentity?.()).toBeUndefined();
  });
});
