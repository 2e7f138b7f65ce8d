/** Separates the alerts that a busy machine can cause from those that are wrong on any machine. */

/** Late responses, heartbeats and elections start these, directly or through a timeout. */
const DELAY_ALERTS = [
  'WeirAnswersDegraded',
  'WeirAnswersFail',
  'WeirAnswersSlow',
  'WeirBypassed',
  'WeirCallsChanged',
  'WeirOverloaded',
  'WeirQuotaNoLeader',
  'WeirQuotaUnsteady',
  'WeirQuotaVoterMissing',
  'WeirRedisAvoided',
  'WeirSaturated',
];
const DELAY_PROBLEMS = ['cpu_throttled', 'replica_late', 'replica_missing', 'voter_missing'];

/** Label matchers for `ALERTS`. */
export const UNRELATED_TO_DELAYS = `alertname!~"${DELAY_ALERTS.join('|')}",kind!~"${DELAY_PROBLEMS.join('|')}"`;
