/** PromQL that gives limits and rule sets the names that the CLI and the console show. */

const JOB = 'job=~"$job"';

/** Replicas disagree while a rollout renames a limit, and a join fails unless it finds one name. */
const LIMIT_NAMES = `topk by (domain, rule) (1, group by (domain, rule, name) (weir_rule_info{${JOB}}))`;

/** Adds the label `name` to series with `domain` and `rule`. Replicas before 0.7.0 export no names, so `rule` stands in. */
export function addLimitName(expr: string): string {
  const named = `(${expr}) * on (domain, rule) group_left (name) ${LIMIT_NAMES}`;
  return `(${named} or on (domain, rule) label_replace(${expr}, "name", "$1", "rule", "(.*)"))`;
}

const HASHES = `count_values by (instance) ("hash", weir_rule_set_hash{${JOB}})`;
const HASH_NAMES = `group by (hash, rule_set) (${HASHES} * on (instance) group_right (hash) group by (instance, rule_set) (weir_rule_set_info{${JOB}}))`;

/**
 * One series per replica, with the label `rule_set`. A replica before 0.7.0 exports only a numeric hash. It gets the name
 * from a newer replica with that hash, so that an upgrade does not look like a difference in the rules.
 */
export const RULE_SETS =
  `group by (instance, rule_set) (${HASHES} * on (hash) group_left (rule_set) topk by (hash) (1, ${HASH_NAMES}) ` +
  `or on (instance) label_replace(${HASHES}, "rule_set", "$1", "hash", "(.*)"))`;
