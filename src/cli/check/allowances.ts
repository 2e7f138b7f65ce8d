/** `weir check --allow`: the findings that the user has accepted. */
import { resolve } from 'node:path';
import { SEVERITIES } from '../../check/envoy/findings.ts';
import { UsageError } from '../errors.ts';

/** The code of every warning about a limits file itself. */
export const LIMITS_CODE = 'limits-file';

/** After `unreadable`, nothing was checked, so accepting it would turn the check off. */
const CODES = [...Object.keys(SEVERITIES).filter((code) => code !== 'unreadable'), LIMITS_CODE];

interface Allowance {
  readonly text: string;
  readonly code: string;
  /** A file, route or rule. '' stands for all. */
  readonly scope: string;
}

export class Allowances {
  readonly #all: readonly Allowance[];
  readonly #used = new Set<Allowance>();

  /** Parses texts of the form `CODE` or `CODE:SCOPE`. Throws a UsageError if one is invalid. */
  constructor(texts: readonly string[]) {
    this.#all = texts.map((text) => {
      const [, code = '', scope = ''] = /^([^:]*)(?::(.+))?$/s.exec(text) ?? [];
      if (CODES.includes(code)) return { text, code, scope };
      throw new UsageError(
        `invalid --allow '${text}': expected CODE, CODE:ROUTE or CODE:FILE, where CODE is one of ${CODES.join(', ')}`,
      );
    });
  }

  /** A finding that concerns several routes is accepted only if each of them is. */
  accepts(code: string, file: string, subjects: readonly string[]): boolean {
    const own = this.#all.filter((allowance) => allowance.code === code);
    const broad = own.filter(({ scope }) => scope === '' || resolve(scope) === resolve(file));
    const narrow = own.filter(({ scope }) => subjects.includes(scope));
    for (const allowance of [...broad, ...narrow]) this.#used.add(allowance);
    return (
      broad.length > 0 ||
      (narrow.length > 0 && subjects.every((name) => narrow.some(({ scope }) => scope === name)))
    );
  }

  listUnused(): string[] {
    return this.#all.filter((allowance) => !this.#used.has(allowance)).map(({ text }) => text);
  }
}
