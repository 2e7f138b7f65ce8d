/**
 * Plays edits, faults and pauses through the real watcher, parser and registry, on a simulated clock. Every load must do
 * what reload-model.ts predicts, and a valid, quiet directory must have the rules of a fresh start.
 */
import { mkdirSync, renameSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { expect, vi } from 'vitest';
import { createDirectoryFeed, type LimitsFeed } from '../../../src/config/reload/limits-feed.ts';
import type { RuleRegistry } from '../../../src/config/reload/rule-registry.ts';
import { ANY_DOMAIN, type RuleSet } from '../../../src/core/rules/rule-set.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { createSeededRandom } from '../../support/simulated-disk.ts';
import { SimulatedFileSystem } from '../files/simulated-file-system.ts';
import { advance, finish, simulateClock } from '../simulated-clock.ts';
import { createRegistry } from '../start-registry.ts';
import { createLimitsDirectory } from '../support.ts';
import { ManualFeed } from './manual-feed.ts';
import { type Content, type Files, formatContent, predictLoad } from './reload-model.ts';
import { SimulatedThreads, type ThreadFault } from './simulated-threads.ts';

const STEPS = 20;
/** Each file's usual domain. */
const HOMES = { a: 'x', b: 'y', 'sub/c': 'z' };
const NAMES = Object.keys(HOMES) as (keyof typeof HOMES)[];
const THREAD_FAULTS: ThreadFault[] = [700, 15_000, 'crash', 'out of memory', 'exit', 'blocked'];
/** The manual promises to detect a change in this time. */
const DETECTION_MS = 1000;
/** More rounds of waiting than the slowest sequence of loads needs. */
const WAITS_MAX = 30;

/** What requests, the admin API and the metrics see. */
function observe({ current, texts, problem }: RuleRegistry, path: string) {
  const limits = [...(current?.domains ?? [])].map(([domain, { rules }]) => [
    domain,
    rules.map(({ requestsPerUnit }) => requestsPerUnit),
  ]);
  const files = texts.map(
    ({ domain, file, text }) => `${domain} ${relative(path, file)} ${Buffer.from(text).toString()}`,
  );
  return {
    limits: Object.fromEntries(limits),
    texts: files.toSorted(),
    broken: [...(current?.brokenDomains ?? [])].toSorted(),
    hasErrors: problem !== null,
  };
}

/** Skips the polls of a long pause, as a suspended VM does, and then gives the watcher time to recover. */
async function skipTime(ms: number): Promise<void> {
  vi.advanceTimersByTime(ms);
  await advance(5000);
}

interface Machine {
  readonly disk: SimulatedFileSystem;
  readonly threads: SimulatedThreads;
}

class Game {
  readonly history: string[] = [];
  freshStarts = 0;
  readonly #random: (below: number) => number;
  readonly #merge: boolean;
  readonly #machine: Machine;
  readonly #path = createLimitsDirectory();
  readonly #registry: RuleRegistry;
  readonly #files = new Map<string, Content>();
  #isDirectoryMissing = false;
  #writes = 0;
  #prepareFault: 'slow' | 'failure' | null = null;
  #prepareFailures = 0;
  readonly #prepared = new Set<RuleSet | null>([null]);
  #expected = { ...predictLoad(new Map(), new Map(), false), version: 0, failures: 0 };
  /** What the newest load found, or null if the directory was missing. */
  #loadedFiles: Files | null = null;
  #runningLoads = 0;
  #hasLastLoadFailed = false;
  /** Assertions about moments inside the registry's callbacks, where an exception would only fail the load. */
  readonly #checks: (() => void)[] = [];

  constructor(seed: number, merge: boolean, machine: Machine) {
    this.#random = createSeededRandom(seed);
    this.#merge = merge;
    this.#machine = machine;
    mkdirSync(join(this.#path, 'sub'));
    this.#registry = createRegistry(this.#path, {
      feed: this.#createFeed(),
      merge,
      keepsTexts: true,
      prepare: (set) => this.#prepare(set),
    }).registry;
  }

  async play(): Promise<void> {
    for (const name of NAMES) if (this.#random(3) > 0) this.#write(name, this.#random(4) > 0);
    await finish(this.#registry.start());
    for (let step = 0; step < STEPS; step++) {
      await this.#waitAndCheck();
      if (this.#random(6) === 0) await this.#pause();
      if (this.#random(3) === 0) this.#addFault();
      for (let edits = this.#random(3); edits >= 0; edits--) {
        this.#edit();
        await advance(this.#pick([0, 30, 500]));
      }
    }
    // The last edit may still be loading.
    await finish(this.#registry.close());
    const { current } = this.#registry;
    await advance(20_000);
    expect(this.#registry.current).toBe(current);
    expect([vi.getTimerCount(), this.#machine.threads.runningCount]).toEqual([0, 0]);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random(choices.length)] as T;
  }

  #write(name: keyof typeof HOMES, isValid: boolean, domain = HOMES[name]): void {
    this.#writes += 1;
    const content = { id: this.#writes, domain, isValid };
    this.history.push(`write ${name}: ${JSON.stringify(content)}`);
    this.#files.set(name, content);
    this.#machine.disk.write(join(this.#path, name), formatContent(content));
  }

  #edit(): void {
    const [name, other] = [this.#pick(NAMES), this.#pick(NAMES)];
    const action = this.#random(16);
    if (this.#isDirectoryMissing || action === 0) return this.#toggleDirectory();
    if (action < 3) this.#move(name, other);
    else if (action < 5) this.#delete(name);
    else if (action < 6) this.#write(name, false, ANY_DOMAIN);
    else if (action < 8) this.#write(name, false, HOMES[this.#pick([name, other])]);
    else if (action < 11) this.#write(name, true, HOMES[other]);
    else if (action < 14) this.#write(name, true);
    else for (const each of NAMES) this.#write(each, true);
    if (this.#random(2) === 0) this.#machine.disk.notify(join(this.#path, name));
  }

  #move(from: string, to: string): void {
    const content = this.#files.get(from);
    if (content === undefined) return;
    this.history.push(`move ${from} to ${to}`);
    renameSync(join(this.#path, from), join(this.#path, to));
    this.#files.delete(from);
    this.#files.set(to, content);
  }

  #delete(name: string): void {
    this.history.push(`delete ${name}`);
    rmSync(join(this.#path, name), { force: true });
    this.#files.delete(name);
  }

  #toggleDirectory(): void {
    const away = `${this.#path}.away`;
    this.history.push(`move the directory ${this.#isDirectoryMissing ? 'back' : 'away'}`);
    if (this.#isDirectoryMissing) renameSync(away, this.#path);
    else renameSync(this.#path, away);
    this.#isDirectoryMissing = !this.#isDirectoryMissing;
  }

  #addFault(): void {
    const { threads } = this.#machine;
    const stage = this.#pick(['start', 'check', 'check', 'open', 'text', 'prepare'] as const);
    if (stage === 'start') threads.canStart = false;
    else if (stage === 'prepare') this.#prepareFault = this.#pick(['slow', 'failure'] as const);
    else threads.faults.set(stage, this.#pick(THREAD_FAULTS));
    this.history.push(`fault in ${stage}: ${[...threads.faults].join(' ')} ${this.#prepareFault}`);
  }

  async #pause(): Promise<void> {
    const pauseMs = this.#pick([50_000, 60_000, 3_600_000]);
    const { attempts } = this.#registry;
    this.history.push(`pause for ${pauseMs} ms`);
    await skipTime(pauseMs);
    expect(this.#registry.attempts, 'loads without a change').toBe(attempts);
    if (pauseMs >= 60_000) expect(this.#machine.threads.runningCount, 'idle threads').toBe(0);
  }

  async #prepare(set: RuleSet): Promise<void> {
    const fault = this.#prepareFault;
    this.#prepareFault = null;
    await new Promise((resolve) => setTimeout(resolve, fault === 'slow' ? 15_000 : 1));
    this.#checkPrepared();
    if (fault !== 'failure') return void this.#prepared.add(set);
    this.#prepareFailures += 1;
    throw new Error('cannot prepare the rules');
  }

  #checkPrepared(): void {
    const isPrepared = this.#prepared.has(this.#registry.current);
    this.#checks.push(() => expect(isPrepared, 'the active rules were prepared').toBe(true));
  }

  #readFiles(): Files | null {
    return this.#isDirectoryMissing ? null : new Map(this.#files);
  }

  /** The real feed, which also tells the model when each load starts and ends. */
  #createFeed(): LimitsFeed {
    const directory = { path: this.#path, ignoreDotFiles: false };
    const feed = createDirectoryFeed({ directory, watchRoot: null });
    const countFaults = (): number => this.#machine.threads.failures + this.#prepareFailures;
    let faultsBefore = 0;
    return {
      ...feed,
      next: () => {
        this.#runningLoads += 1;
        this.#loadedFiles = this.#readFiles();
        faultsBefore = countFaults();
        return feed.next();
      },
      onLoaded: (result) => {
        this.#runningLoads -= 1;
        this.#checkLoad(countFaults() > faultsBefore ? null : this.#loadedFiles);
        feed.onLoaded(result);
      },
    };
  }

  /** `files` is null if the load must fail. */
  #checkLoad(files: Files | null): void {
    this.history.push(files === null ? 'failed load' : 'load');
    this.#hasLastLoadFailed = files === null;
    this.#predict(files);
    const { active, broken, hasErrors, version, failures } = this.#expected;
    const expected = {
      limits: Object.fromEntries(
        [...active].map(([domain, sources]) => [domain, [...sources.values()].map(({ id }) => id)]),
      ),
      texts: [...active]
        .flatMap(([domain, sources]) =>
          [...sources].map(([name, content]) => `${domain} ${name} ${formatContent(content)}`),
        )
        .toSorted(),
      broken: version === 0 ? [] : broken,
      hasErrors,
      version,
      failures,
      runningLoads: 0,
    };
    const actual = {
      ...observe(this.#registry, this.#path),
      version: this.#registry.current?.version ?? 0,
      failures: this.#registry.failures,
      runningLoads: this.#runningLoads,
    };
    this.#checks.push(() => expect(actual).toEqual(expected));
    this.#checkPrepared();
  }

  #predict(files: Files | null): void {
    const before = this.#expected;
    if (files === null || (files.size === 0 && before.active.size > 0)) {
      this.#expected = { ...before, hasErrors: true, failures: before.failures + 1 };
      return;
    }
    const after = predictLoad(before.active, files, this.#merge);
    // A replica that has never had a valid file has no rule set.
    const isActivated = before.version > 0 || after.active.size > 0 || !after.hasErrors;
    this.#expected = { ...before, ...after, version: before.version + Number(isActivated) };
  }

  async #waitAndCheck(): Promise<void> {
    await advance(DETECTION_MS);
    for (let waits = 0; waits < WAITS_MAX && this.#runningLoads > 0; waits++)
      await skipTime(30_000);
    this.#machine.threads.canStart = true;
    for (const check of this.#checks.splice(0)) check();
    expect(this.#runningLoads, 'loads that never end').toBe(0);
    expect(this.#loadedFiles, 'the files of the last load').toEqual(this.#readFiles());
    if (this.#hasLastLoadFailed || this.#expected.hasErrors) return;
    const options = { feed: new ManualFeed(this.#path), merge: this.#merge, keepsTexts: true };
    await this.#compareWithFreshStart(createRegistry(this.#path, options).registry);
  }

  async #compareWithFreshStart(fresh: RuleRegistry): Promise<void> {
    const { faults } = this.#machine.threads;
    // The faults are meant for the registry under test.
    const pending = [...faults];
    faults.clear();
    await finish(fresh.start());
    await finish(fresh.close());
    for (const [kind, fault] of pending) faults.set(kind, fault);
    expect(observe(this.#registry, this.#path)).toEqual(observe(fresh, this.#path));
    expect(this.#registry.files).toBe(fresh.files);
    this.freshStarts += 1;
  }
}

for (const merge of [false, true]) {
  testRounds(
    `hot reload follows its model (merge: ${merge})`,
    { short: 2, long: 12 },
    async (games) => {
      simulateClock();
      const machine = { disk: new SimulatedFileSystem(), threads: new SimulatedThreads() };
      let freshStarts = 0;
      for (let n = 1; n <= games; n++) {
        const seed = deriveSeed(2 * n - Number(merge));
        const game = new Game(seed, merge, machine);
        machine.threads.faults.clear();
        machine.threads.canStart = true;
        try {
          await game.play();
        } catch (error) {
          console.log(`The game with seed ${seed} failed after:\n${game.history.join('\n')}`);
          throw error;
        }
        freshStarts += game.freshStarts;
      }
      expect(freshStarts).toBeGreaterThan(0);
    },
  );
}
