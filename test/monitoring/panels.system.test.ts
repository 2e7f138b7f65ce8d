import { test } from 'vitest';
import { readBoards } from '../integration/monitoring/queries.ts';
import { describeWithPrometheus } from '../support/programs.ts';
import { expectPanels, PANEL_CASES } from './panel-cases.ts';

describeWithPrometheus('with promtool', () => {
  test.each(PANEL_CASES)('%s', (...panelCase) => expectPanels([panelCase], readBoards()));
});
