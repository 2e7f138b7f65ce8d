/** Converts overrides to the API's messages and to history entries. */
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import {
  findTargetedLimits,
  type LimitTarget,
  type TargetedLimit,
} from '../../core/rules/overridden-limits.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import {
  type Override as OverrideMessage,
  OverrideSchema,
} from '../../gen/weir/admin/v1/admin_pb.ts';
import type { Override, OverrideAuthor } from '../../overrides/override-set.ts';
import { type Change, ENTRIES_PER_REQUEST_MAX } from './history.ts';

export function toOverrideMessage(
  { domain, what: effect, untilMs, by, reason }: Override,
  rules: DomainRules | undefined,
): OverrideMessage {
  const limitTarget = effect.kind === 'force' ? {} : effect;
  const { rule = '', descriptor = [] } = limitTarget as Partial<LimitTarget>;
  const target = { domain, rule, entries: [...descriptor] };
  return create(OverrideSchema, {
    target,
    effect: toEffectMessage(effect, rules),
    until: timestampFromMs(untilMs),
    by,
    reason,
  });
}

function toEffectMessage(
  effect: Override['what'],
  rules: DomainRules | undefined,
): NonNullable<MessageInitShape<typeof OverrideSchema>['effect']> {
  if (effect.kind === 'force') return { case: 'mode', value: effect.mode };
  if (effect.kind === 'scale') return { case: 'scale', value: effect.factor };
  const first = rules === undefined ? undefined : findFiniteLimits(rules, effect)[0];
  const { requests } = effect;
  return { case: 'limit', value: first ? formatRuleLimit(first.rule, requests) : String(requests) };
}

export function findFiniteLimits(
  rules: DomainRules,
  limitTarget: LimitTarget,
): readonly TargetedLimit[] {
  return findTargetedLimits(rules, limitTarget).filter(({ rule }) => !rule.unlimited);
}

export function describeSetOverride(
  override: Override,
  replaced: Override | undefined,
  rules: DomainRules | undefined,
): Change {
  const { by, reason } = override;
  const before = replaced === undefined ? '' : formatOverride(replaced, rules);
  return {
    ...toHistoryTarget(override),
    by,
    reason,
    action: 'override-set',
    before,
    after: formatOverride(override, rules),
  };
}

/** All overrides in `cleared` must belong to the same domain. */
export function describeClearedOverrides(
  cleared: readonly Override[],
  author: OverrideAuthor,
  rules: DomainRules | undefined,
): Change[] {
  const common = { ...author, action: 'override-cleared' } as const;
  if (cleared.length > ENTRIES_PER_REQUEST_MAX)
    return [
      { ...common, domain: (cleared[0] as Override).domain, before: `${cleared.length} overrides` },
    ];
  return cleared.map((override) => ({
    ...common,
    ...toHistoryTarget(override),
    before: formatOverride(override, rules),
  }));
}

function toHistoryTarget({
  domain,
  what: effect,
}: Override): Pick<Change, 'domain' | 'descriptor' | 'rule'> {
  if (effect.kind === 'force') return { domain };
  return { domain, descriptor: formatDescriptor(effect.descriptor ?? []), rule: effect.rule };
}

/** Returns text such as `limit 5000/hour until 2026-03-15T10:00:00Z`. */
function formatOverride(
  { what: effect, untilMs }: Override,
  rules: DomainRules | undefined,
): string {
  const effectMessage = toEffectMessage(effect, rules);
  return `${effectMessage.case} ${effectMessage.value} until ${new Date(untilMs).toISOString().replace(/\.\d+Z$/, 'Z')}`;
}
