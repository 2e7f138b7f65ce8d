/**
 * Checks that all voters' ledgers have equal outcomes at every index and equal hashes periodically. Also maintains the
 * reference ledger of committed commands.
 */
import type { Command, CommandOutcome } from '../../../src/quota/ledger/command.ts';
import { decodeCommand } from '../../../src/quota/ledger/command-codec.ts';
import { Ledger } from '../../../src/quota/ledger/ledger.ts';
import { encodeLedger, hashLedger } from '../../../src/quota/ledger/ledger-codec.ts';
import type { LogIndex, NodeId, RaftEntry } from '../../../src/quota/raft/log-entry.ts';
import { violated } from '../violation.ts';

/** Hashing the ledger costs more than applying a command. */
const HASH_EVERY = 64;

export class LedgerChecks {
  readonly truth: Ledger;
  readonly #outcomes = new Map<LogIndex, string>();
  readonly #hashes = new Map<LogIndex, string>();
  readonly #onApplied: (command: Command, outcome: CommandOutcome) => void;

  constructor(onApplied: (command: Command, outcome: CommandOutcome) => void) {
    this.truth = new Ledger();
    this.#onApplied = onApplied;
  }

  committed({ index, term, payload }: RaftEntry): void {
    if (payload === null) return;
    const command = decodeCommand(payload);
    const outcome = this.truth.apply(command, term);
    this.applied('truth', index, this.truth, outcome);
    this.#checkSums(command);
    this.#onApplied(command, outcome);
  }

  applied(id: NodeId, index: LogIndex, ledger: Ledger, outcome: CommandOutcome): void {
    const text = `${formatOutcome(outcome)} ${ledger.generation} ${ledger.time}`;
    const known = this.#outcomes.get(index) ?? text;
    if (known !== text) violated('equal state', `${id} at ${index}: ${text}, not ${known}`);
    this.#outcomes.set(index, text);
    if (index % HASH_EVERY === 0) this.#compare(id, index, ledger);
  }

  installed(id: NodeId, index: LogIndex, ledger: Ledger): void {
    this.#compare(id, index, ledger);
  }

  /** Q9: a snapshot round-trips exactly. */
  read(id: NodeId, bytes: Uint8Array, ledger: Ledger): void {
    const reencoded = encodeLedger(ledger);
    const isSame =
      reencoded.length === bytes.length && reencoded.every((byte, i) => byte === bytes[i]);
    if (!isSame) violated('Q9', `${id} decoded a ledger that differs from its snapshot`);
    const problem = ledger.findViolation();
    if (problem !== null) violated('Q9', `${id} decoded an invalid ledger: ${problem}`);
  }

  #compare(id: NodeId, index: LogIndex, ledger: Ledger): void {
    const hash = hashLedger(ledger);
    const known = this.#hashes.get(index) ?? hash;
    if (known !== hash) violated('equal state', `the ledger of ${id} differs at ${index}`);
    this.#hashes.set(index, hash);
  }

  /** Q3: granted = used + returned + stranded + outstanding, for each account that may have changed. */
  #checkSums(command: Command): void {
    if (command.kind === 'open-session') return;
    const problem =
      'resource' in command
        ? (this.truth.accounts.get(command.resource)?.findViolation() ?? null)
        : this.truth.findViolation();
    if (problem !== null) violated('Q3', problem);
  }
}

function formatOutcome(outcome: CommandOutcome): string {
  switch (outcome.kind) {
    case 'done':
      return 'done';
    case 'opened':
      return `opened ${outcome.session}`;
    case 'shared':
      return `shared ${outcome.generation} ${outcome.amount}`;
    case 'reported':
      return `reported ${outcome.excess}`;
    case 'refused':
      return outcome.reason;
  }
}
