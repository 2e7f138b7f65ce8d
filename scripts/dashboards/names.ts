/** PromQL that gives limits and rule sets the names that the CLI and the console show. */

const JOB = 'job=~"$job"';

/** Replicas disagree while a rollout renames a limit, and a join fails unless it finds one name. */
const LIMIT_NAMES = `topk by (domain, rule) (1, group by (domain, rule, name) (weir_rule_info{${JOB}}))`;

/** Adds the label `name` to series with `domain` and `rule`. A removed limit has no name, so `rule` stands in. */
export function addLimitName(expr: string): string {
  const named = `(${expr}) * on (domain, rule) group_left (name) ${LIMIT_NAMES}`;
  return `(${named} or on (domain, rule) label_replace(${expr}, "name", "$1", "rule", "(.*)"))`;
}

/** One series per replica that has loaded rules, with the label `rule_set`. */
export const RULE_SETS = `group by (instance, rule_set) (weir_rule_set_info{${JOB}})`;
