/** Checks that harmless situations open at most a ticket. */
import { expect, test } from 'vitest';
import { describeWithPrometheus } from '../../support/programs.ts';
import { HARMLESS } from './harmless.ts';
import { EVER_PAGED, ONSET, useStage } from './stage.ts';

const EVER_DOUBTED =
  'group(last_over_time(ALERTS{kind="doubtful_rejections",alertstate="firing"}[1d]))';

describeWithPrometheus('with promtool', () => {
  const stage = useStage();

  test.each(HARMLESS)('$name: no page', async (situation) => {
    const { problems, evaluate } = await stage(situation);
    expect.soft(problems.filter(({ kind }) => kind === 'mass_rejections').slice(0, 1)).toEqual([]);
    // A fresh edit is judged on seconds of traffic, which may leave a passing doubt.
    const doubts = problems.filter(
      ({ kind, seconds }) => kind === 'doubtful_rejections' && seconds > 30,
    );
    expect
      .soft(doubts[0]?.text)
      .toEqual(situation.ticket && expect.stringContaining(situation.ticket));
    const end = situation.minutes?.[1] ?? ONSET + 25;
    const rejecting = 'group(max_over_time(weir_rule_rejections_total[1d]) > 1000)';
    expect(
      await evaluate([
        [end, EVER_PAGED],
        [end, rejecting, ''],
        [end, EVER_DOUBTED, ...(situation.ticket ? [''] : [])],
      ]),
    ).toBe('');
  });
});
