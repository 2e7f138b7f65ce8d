import { create } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import { formatStatus } from '../../src/cli/commands/status.ts';
import { GetStatusResponseSchema } from '../../src/gen/weir/admin/v1/admin_pb.ts';

const command = 'weir override set shop users --limit 600/minute';

test.each([
  ['notices', '! a limit rejects', '  To restore service, run:'],
  ['advisories', 'Note: a limit rejects', '  If this is a mistake, run:'],
])('%s are followed by their commands, for the same server', (field, text, introduction) => {
  const status = create(GetStatusResponseSchema, {
    [field]: [{ text: 'a limit rejects', commands: [command] }, { text: 'no command' }],
  });
  expect(formatStatus(status, 120, ' --server weir:6071').slice(1, 6)).toEqual([
    text,
    introduction,
    `    ${command} --server weir:6071`,
    expect.stringMatching(/ no command$/),
    '',
  ]);
});
