import { connectAdmin } from '../admin-client.ts';
import { defineCommand } from '../command.ts';
import { ExitCode } from '../errors.ts';
import { ADMIN_OPTIONS } from '../options.ts';
import { printJson, printLines } from '../output/output.ts';

export const domainsCommand = defineCommand({
  name: 'domains',
  summary: 'List the domains that you have access to',
  options: ADMIN_OPTIONS,
  exitCodes: { 0: 'success', 1: 'the request failed' },
  async run(options, context) {
    const { domains } = await (await connectAdmin(options, context)).getCaller({});
    if (options.json) printJson({ domains }, context.output);
    else printLines(domains, context.output);
    return ExitCode.OK;
  },
});
