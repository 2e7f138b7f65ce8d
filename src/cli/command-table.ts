/** All commands, in the order in which the help lists them. */
import type { CommandSpec } from './command.ts';
import { checkCommand } from './commands/check.ts';
import { createCompletionCommand } from './commands/completion.ts';
import { counterCommands } from './commands/counter.ts';
import { customerCommands } from './commands/customer.ts';
import { customerBulkCommands } from './commands/customer-bulk.ts';
import { diffCommand } from './commands/diff.ts';
import { domainsCommand } from './commands/domains.ts';
import { eventsCommand } from './commands/events.ts';
import { explainCommand } from './commands/explain.ts';
import { healthCommand } from './commands/health.ts';
import { historyCommand } from './commands/history.ts';
import { lockoutCommands } from './commands/lockout.ts';
import { overrideCommands } from './commands/override.ts';
import { planCommand } from './commands/plan.ts';
import { raftInspectCommand } from './commands/raft.ts';
import { serveCommand } from './commands/serve.ts';
import { statusCommand } from './commands/status.ts';
import { tailCommand } from './commands/tail.ts';
import { topCommand } from './commands/top.ts';
import { usageCommand } from './commands/usage.ts';

export const COMMANDS: readonly CommandSpec[] = [
  serveCommand,
  healthCommand,
  checkCommand,
  diffCommand,
  explainCommand,
  statusCommand,
  domainsCommand,
  topCommand,
  tailCommand,
  ...counterCommands,
  ...lockoutCommands,
  usageCommand,
  ...overrideCommands,
  ...customerCommands,
  ...customerBulkCommands,
  historyCommand,
  planCommand,
  raftInspectCommand,
  eventsCommand,
  createCompletionCommand(() => COMMANDS),
];

/** The help text of each command group, such as `counter` in `weir counter get`. */
export const GROUPS: Readonly<Record<string, string>> = {
  counter: 'Show, reset or credit the counters of a descriptor',
  customer: "Manage customers' plans, own limits, billing days and blocks",
  lockout: 'List or lift the lockouts that block_for starts',
  override: 'Manage temporary overrides; for permanent limits, use weir customer',
  raft: 'Inspect the storage of a Raft voter',
};
