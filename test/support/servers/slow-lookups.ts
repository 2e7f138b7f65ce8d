/** Delays this process's lookups of `localhost` until the test finishes. Any other host name never resolves. */
import dns from 'node:dns';
import { isIP } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import { pause } from '../waiting.ts';

export function delayLookups(delayMs: number): void {
  const delay = async (host: string): Promise<void> => {
    if (isIP(host) === 0) await (host === 'localhost' ? pause(delayMs) : new Promise(() => {}));
  };
  const { lookup } = dns;
  const { lookup: lookupAsync } = dns.promises;
  const spies = [
    vi.spyOn(dns, 'lookup').mockImplementation((...args) => {
      void delay(args[0]).then(() => lookup(...args));
    }),
    vi
      .spyOn(dns.promises, 'lookup')
      .mockImplementation((...args) => delay(args[0]).then(() => lookupAsync(...args))),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
}
