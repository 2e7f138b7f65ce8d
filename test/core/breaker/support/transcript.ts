/** Runs transcript commands such as `> calls 5 failure` against a breaker. */
import type { Breaker, CallOutcome, Permit } from '../../../../src/core/breaker/breaker.ts';
import { BREAKER_DEFAULTS, type BreakerOptions } from '../../../../src/core/breaker/options.ts';
import { replayTranscript } from '../../../support/transcript.ts';

/** Small numbers keep the transcripts readable. */
export const TRANSCRIPT_OPTIONS: BreakerOptions = {
  ...BREAKER_DEFAULTS,
  windowMs: 1000,
  bucketCount: 10,
  callsMin: 10,
  failureRatio: 0.5,
  failuresInRow: 5,
  slowMs: 20,
  slowRatio: 0.8,
  probeCount: 2,
  probeTimeoutMs: 100,
  backoffBaseMs: 500,
  backoffMaxMs: 4000,
  stableMs: 10_000,
  rampMs: 1000,
  stallMs: 0,
};

/** The real breaker class or a mutant. */
export type BreakerClass = new (...args: ConstructorParameters<typeof Breaker>) => Breaker;

export function play(text: string, breakerClass: BreakerClass): string {
  const interpreter = new Interpreter(breakerClass);
  return replayTranscript(text, (command) => interpreter.run(command));
}

type Command = (args: readonly string[]) => void;

class Interpreter {
  readonly #breakerClass: BreakerClass;
  #breaker: Breaker;
  #now = 0;
  #random = 0;
  #output: string[] = [];
  readonly #permits = new Map<string, Permit>();
  readonly #commands: Readonly<Record<string, Command>> = {
    breaker: (args) => this.#start(args),
    calls: ([times, outcome, , ms = '0']) => this.#call(Number(times), outcome, Number(ms)),
    wait: ([ms]) => this.#wait(Number(ms)),
    begin: ([name = '', flag]) => this.#begin(name, flag === 'critical'),
    end: ([name = '', outcome]) => this.#end(name, outcome),
    healthy: () => this.#breaker.reportHealthy(this.#now),
    stalled: () => this.#output.push(String(this.#breaker.isOpenForStall(this.#now))),
    random: ([random]) => (this.#random = Number(random)),
    state: () => this.#output.push(formatState(this.#breaker.state)),
  };

  constructor(kind: BreakerClass) {
    this.#breakerClass = kind;
    this.#breaker = this.#createBreaker({});
  }

  run(command: string): string[] {
    const [name = '', ...args] = command.split(/\s+/);
    this.#output = [];
    const action = this.#commands[name];
    if (action === undefined) return [`unknown command ${name}`];
    action(args);
    return this.#output;
  }

  #createBreaker(changed: Partial<BreakerOptions>): Breaker {
    const options = { ...TRANSCRIPT_OPTIONS, ...changed };
    return new this.#breakerClass(options, this.#now, ({ from, to, reason, at }) => {
      this.#output.push(`${at}: ${from} -> ${to}: ${reason}`);
    });
  }

  /** `breaker rampMs=0` creates a breaker with those options and resets the clock to 0. */
  #start(args: readonly string[]): void {
    this.#now = 0;
    this.#random = 0;
    this.#permits.clear();
    const changed = args.map((word) => word.split('='));
    const unknown = changed.find(([name = '']) => !(name in TRANSCRIPT_OPTIONS));
    if (unknown) throw new Error(`unknown option ${unknown[0]}`);
    const numbers = changed.map(([name, value]) => [name, Number(value)]);
    this.#breaker = this.#createBreaker(Object.fromEntries(numbers) as Partial<BreakerOptions>);
  }

  /** `calls 3 failure of 5` makes three sequential calls that each fail after 5 ms. */
  #call(times: number, outcome: string | undefined, ms: number): void {
    let rejected = 0;
    for (let i = 0; i < times; i += 1) {
      const permit = this.#breaker.tryAcquire(this.#now, this.#random);
      this.#now += ms;
      if (permit === null) rejected += 1;
      else this.#report(permit, outcome);
    }
    if (rejected > 0) this.#output.push(`${rejected} rejected`);
  }

  #wait(ms: number): void {
    this.#now += ms;
    this.#breaker.advance(this.#now, this.#random);
  }

  #begin(name: string, isCritical: boolean): void {
    const permit = this.#breaker.tryAcquire(this.#now, this.#random, isCritical);
    if (permit !== null) this.#permits.set(name, permit);
    const result = permit === null ? 'rejected' : permit.isProbe ? 'a probe' : 'allowed';
    this.#output.push(`${name} is ${result}`);
  }

  #end(name: string, outcome: string | undefined): void {
    const permit = this.#permits.get(name);
    if (permit === undefined) throw new Error(`unknown call ${name}`);
    this.#report(permit, outcome);
  }

  #report(permit: Permit, outcome: string | undefined): void {
    this.#breaker.report(permit, outcome as CallOutcome, this.#now, this.#random);
  }
}

/** Formats as `open, until 500, reason failure-ratio`. */
function formatState({ kind, ...rest }: Breaker['state']): string {
  return [kind, ...Object.entries(rest).map(([name, value]) => `${name} ${value}`)].join(', ');
}
