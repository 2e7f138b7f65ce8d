import { closeSync, constants, openSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { decodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { ParserClient, ParserError, startThread } from '../../../src/config/reload/parse-worker.ts';
import { FILES_MAX } from '../../../src/config/size-limits.ts';
import { forbidLeftovers } from '../leftovers.ts';
import { expectToSettle } from '../start-registry.ts';
import { buildLimitsFile, createLimitsDirectory, makePipe } from '../support.ts';

function createWorker(): ParserClient {
  forbidLeftovers();
  const worker = new ParserClient();
  onTestFinished(() => worker.close());
  return worker;
}

const createJob = (path: string) => ({
  source: { kind: 'directory' as const, directory: { path, ignoreDotFiles: false } },
  merge: false,
  known: new Map(),
});

async function readKeys(worker: ParserClient, files: readonly string[]): Promise<string[]> {
  const keys: string[] = [];
  let sliceCount = 0;
  for await (const slice of worker.streamDescriptors(files)) {
    expect(++sliceCount).toBeLessThanOrEqual(files.length);
    for (const { key } of decodeSlice(slice)) keys.push(key);
  }
  return keys;
}

describe('the parser thread', () => {
  test('validates a directory and returns its descriptors, over several loads, until it crashes', async () => {
    const worker = createWorker();
    for (const domain of ['x', 'y']) {
      const path = createLimitsDirectory({
        a: buildLimitsFile(domain, 'k', 'j'),
        b: `domain: ${domain}2`,
      });
      const { outcomes, problem } = await expectToSettle(worker.check(createJob(path)));
      expect(problem).toBeNull();
      expect(outcomes.flatMap((outcome) => outcome.domains)).toEqual([domain, `${domain}2`]);
      const keys = readKeys(worker, [join(path, 'b'), join(path, 'a')]);
      expect(await expectToSettle(keys)).toEqual(['k', 'j']);
      worker.endLoad();
      expect(worker.isReusable).toBe(true);
    }
    const crash = expectToSettle(worker.check({ ...createJob('/'), source: null as never }));
    await expect(crash).rejects.toThrow(/^cannot load the limits: Cannot .* null/);
    expect(worker.isReusable).toBe(false);
  });

  test('fails every load with a reason after it is closed', async () => {
    const worker = createWorker();
    const load = expectToSettle(worker.check(createJob(createLimitsDirectory())));
    const failed = expect(load).rejects.toThrow('cannot load the limits: the load was canceled');
    await worker.close();
    await failed;
    await expect(expectToSettle(worker.check(createJob('/')))).rejects.toBeInstanceOf(ParserError);
    expect(worker.isReusable).toBe(false);
  });

  test('can be closed while it is blocked on I/O', async () => {
    forbidLeftovers();
    const pipe = join(createLimitsDirectory(), 'pipe');
    makePipe(pipe);
    onTestFinished(() => closeSync(openSync(pipe, constants.O_RDWR)));
    const checked = { kind: 'checked', outcomes: [], problem: null, textLength: 0 };
    const script = `
      import { openSync } from 'node:fs';
      import { parentPort } from 'node:worker_threads';
      parentPort.once('message', () => {
        parentPort.postMessage(${JSON.stringify(checked)});
        openSync(${JSON.stringify(pipe)});
      });`;
    const worker = new ParserClient(
      startThread({ script: new URL(`data:text/javascript,${encodeURIComponent(script)}`) }),
    );
    await expectToSettle(worker.check(createJob('/')));
    await expectToSettle(worker.close());
    expect(worker.isReusable).toBe(false);
  });

  test('rejects a directory with too many files without reading them', {
    tags: 'slow',
  }, async () => {
    const names = Array.from({ length: FILES_MAX + 1 }, (_, i) => [`f${i}`, ''] as const);
    const path = createLimitsDirectory(Object.fromEntries(names));
    const { outcomes, problem } = await expectToSettle(createWorker().check(createJob(path)));
    expect(outcomes).toEqual([]);
    expect(problem?.message).toBe(`too many files: the maximum is ${FILES_MAX}`);
  });
});
