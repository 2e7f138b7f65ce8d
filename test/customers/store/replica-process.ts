import { isDeepStrictEqual } from 'node:util';
import { onTestFinished } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { type ServiceOptions, startService } from '../../support/service.ts';
import { until } from '../../support/waiting.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 1 } }
`,
};

/** Starts a process of any release that limits each user to 1 request per day. It stops when the test finishes. */
export async function startCustomerReplica({ env, ...options }: ServiceOptions) {
  const adminEnv = { ADMIN_PORT: String(await freePort()) };
  const service = await startService({ files: FILES, env: { ...adminEnv, ...env }, ...options });
  onTestFinished(() => service[Symbol.asyncDispose]());
  const weir = (...args: string[]) => runAdminCli(adminEnv, args);
  /** Retries while the replica reports a failure, as it may after a fault. */
  const change = (...args: string[]) =>
    until(
      () => weir(...args, '--reason', 'test'),
      ([code]) => code === 0,
    );
  const readLimit = async (value: string): Promise<number | undefined> => {
    const body = JSON.stringify({
      domain: 'shop',
      descriptors: [{ entries: [{ key: 'user', value }] }],
    });
    const response = await fetch(`http://127.0.0.1:${service.ports.http}/json`, {
      method: 'POST',
      body,
    });
    const text = await response.text();
    return text.includes('"currentLimit"')
      ? Number(/"requestsPerUnit": ?(\d+)/.exec(text)?.[1] ?? 0)
      : undefined;
  };
  return {
    service,
    weir,
    /** Calls a method of CustomerService. */
    call: async (method: string, request: object) => {
      const url = `http://127.0.0.1:${adminEnv.ADMIN_PORT}/weir.admin.v1.CustomerService/${method}`;
      const headers = { 'content-type': 'application/json' };
      const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(request) });
      return (await response.json()) as { code?: string; importId?: string };
    },
    change,
    /** '' removes the limit. */
    set: (descriptor: string, limit: string) =>
      change(
        'customer',
        ...(limit === '' ? ['delete'] : ['set', '--limit', limit]),
        'shop',
        descriptor,
      ),
    /** Waits until requests of these users get these limits. */
    awaitLimits: (limits: Readonly<Record<string, number>>) =>
      until(
        () => Promise.all(Object.keys(limits).map(readLimit)),
        (found) => isDeepStrictEqual(found, Object.values(limits)),
        undefined,
        100,
      ),
  };
}
