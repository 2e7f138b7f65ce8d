/**
 * Bearer tokens for the admin port. The token file has one line per caller: `NAME read|change TOKEN [domains=A,B]`. The
 * file is reloaded when it changes. Tokens are compared in constant time and never logged.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { decodeText } from '../../core/text/text-encoding.ts';

export interface AdminCaller {
  readonly name: string;
  readonly role: 'read' | 'change';
  /** The only domains that the caller may use, sorted. Absent if it may use all. */
  readonly domains?: readonly string[];
}

interface TokenEntry extends AdminCaller {
  readonly digest: Buffer;
}

/** Shorter tokens could be guessed. */
const TOKEN_LENGTH_MIN = 16;
/** This is enough because only operators get tokens, not customers. */
const TOKENS_MAX = 1000;
const DOMAINS_PREFIX = 'domains=';

export interface ParsedTokens {
  readonly tokens: readonly TokenEntry[];
  /** One message per invalid line. Invalid lines grant no access. */
  readonly errors: readonly string[];
}

export function parseTokens(text: string): ParsedTokens {
  const tokens: TokenEntry[] = [];
  const errors: string[] = [];
  for (const [index, line] of text.split('\n').entries()) {
    const [name = '', role = '', token = '', ...rest] = line.trim().split(/\s+/);
    if (name === '' || name.startsWith('#')) continue;
    const extra = rest.join(' ');
    const lineError = findLineError({ name, role, token, extra }, tokens);
    // The error must not quote the line, which contains a secret.
    if (lineError !== null) errors.push(`line ${index + 1}: ${lineError}`);
    else
      tokens.push({
        name,
        role: role as TokenEntry['role'],
        digest: hashToken(token),
        ...parseDomains(extra),
      });
  }
  if (tokens.length + errors.length === 0) errors.push('the file contains no tokens');
  return { tokens, errors };
}

function parseDomains(text: string): Pick<AdminCaller, 'domains'> {
  if (text === '') return {};
  return { domains: [...new Set(text.slice(DOMAINS_PREFIX.length).split(','))].sort() };
}

/** Errors do not quote the name, because it would be the secret if the line's fields are in the wrong order. */
function findLineError(
  { name, role, token, extra }: Record<'name' | 'role' | 'token' | 'extra', string>,
  earlierTokens: readonly TokenEntry[],
): string | null {
  if (
    !['read', 'change'].includes(role) ||
    token === '' ||
    token.startsWith(DOMAINS_PREFIX) ||
    (extra !== '' && !extra.startsWith(DOMAINS_PREFIX))
  ) {
    return 'invalid format: expected NAME read TOKEN or NAME change TOKEN';
  }
  if (extra !== '' && !/^domains=[^\s,]+(?:,[^\s,]+)*$/.test(extra))
    return 'invalid domains: expected a list without spaces, such as domains=shop,search';
  if (token.length < TOKEN_LENGTH_MIN)
    return `the token is shorter than ${TOKEN_LENGTH_MIN} characters`;
  if (earlierTokens.some((entry) => entry.name === name))
    return 'an earlier line has the same name';
  return earlierTokens.length < TOKENS_MAX ? null : `too many tokens: the maximum is ${TOKENS_MAX}`;
}

type Warn = (message: string, fields: { readonly error: string }) => void;

export class AdminTokens {
  readonly #path: string;
  readonly #warn: Warn;
  #tokens: readonly TokenEntry[];
  /** The inode, size and timestamps of the file that `#tokens` came from. Null while the file is unreadable. */
  #fileVersion: string | null;

  /** Throws if the file is unreadable or invalid. */
  constructor(path: string, warn: Warn) {
    this.#path = path;
    this.#warn = warn;
    try {
      this.#fileVersion = readFileVersion(path);
      const { tokens, errors } = parseTokens(decodeText(readFileSync(path)));
      if (errors[0] !== undefined) throw new Error(errors[0]);
      this.#tokens = tokens;
    } catch (error) {
      throw new Error(`ADMIN_TOKEN_FILE ${path}: ${(error as Error).message}`, { cause: error });
    }
  }

  /** Returns null if the header has no valid token. */
  authenticate(authorization = ''): AdminCaller | null {
    this.#reload();
    const [, token = ''] = /^Bearer +(\S+)$/i.exec(authorization) ?? [];
    const digest = hashToken(token);
    return this.#tokens.find((entry) => timingSafeEqual(entry.digest, digest)) ?? null;
  }

  /** Only tokens that are in the file now are valid, so a missing or unreadable file revokes all of them. */
  #reload(): void {
    try {
      const version = readFileVersion(this.#path);
      if (version === this.#fileVersion) return;
      const { tokens, errors } = parseTokens(decodeText(readFileSync(this.#path)));
      this.#fileVersion = version;
      this.#tokens = tokens;
      if (errors[0] !== undefined) {
        this.#warn('ADMIN_TOKEN_FILE is invalid: only its valid lines grant access', {
          error: errors[0],
        });
      }
    } catch (error) {
      const text = 'cannot read ADMIN_TOKEN_FILE: rejecting all tokens until it is readable';
      if (this.#fileVersion !== null) this.#warn(text, { error: (error as Error).message });
      this.#fileVersion = null;
      this.#tokens = [];
    }
  }
}

/** The modification time alone is not enough, because `cp -p` and `rsync -t` can replace a file and keep that time. */
function readFileVersion(path: string): string {
  const { ino, size, mtimeMs, ctimeMs } = statSync(path);
  return `${ino} ${size} ${mtimeMs} ${ctimeMs}`;
}

function hashToken(token: string): Buffer {
  return createHash('sha256').update(token).digest();
}
