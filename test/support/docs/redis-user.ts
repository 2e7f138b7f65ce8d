/** The Redis user of docs/guides/redis.md. */
import { readCodeBlock } from './code-blocks.ts';

const SET_USER = 'ACL SETUSER weir ';

/** The arguments that follow `ACL SETUSER weir`. */
export const DOCUMENTED_RULES: readonly string[] = readCodeBlock('guides/redis.md', '+evalsha')
  .split('\n')
  .filter((line) => line.startsWith(SET_USER))
  .flatMap((line) => line.slice(SET_USER.length).split(' '));

/** The rules for a deployment with CACHE_KEY_PREFIX=weir:. */
export const PREFIXED_RULES: readonly string[] = DOCUMENTED_RULES.flatMap((rule) =>
  rule === '~*' ? ['~weir:*', '~{weir:*'] : rule,
);

/** The user that the guide printed up to release 0.8.0. It can only count, and existing deployments still have it. */
export const COUNTING_RULES: readonly string[] =
  'on >password ~weir:* +evalsha +eval +script|load +info +time +get +set +del +incrby +decrby +pttl +pexpireat +expire +setrange'.split(
    ' ',
  );
