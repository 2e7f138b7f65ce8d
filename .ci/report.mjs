// Reads test reports for `.ci/run`: `node .ci/report.mjs counts|failures FILE`.
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';

/** An assertion states its cause first, but a failed program prints it last, so a long message keeps both ends. */
const HEAD_LINES_MAX = 4;
const TAIL_LINES_MAX = 18;

const [command, reportPath] = process.argv.slice(2);
const report = read(reportPath);

/** A stage that fails early writes no report. */
function read(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'));
  } catch {
    return null;
  }
}

const files = report?.testResults ?? [];

/** Lists the file's failed tests, or the file itself if it failed outside a test. */
function listFailures(file) {
  if (file.status !== 'failed') return [];
  const name = relative('', file.name);
  const tests = file.assertionResults.filter((test) => test.status === 'failed');
  if (tests.length === 0) return [{ name, reason: file.message }];
  return tests.map((test) => ({
    name: `${name}: ${test.fullName}`,
    // Retried attempts are listed separately, and their errors come first.
    reason:
      test.failureMessages.find((message) => !message.startsWith('TimingError')) ??
      test.failureMessages.at(-1),
  }));
}

/** Omits blank lines, and the stack frames of Node and of dependencies. */
function summarize(reason) {
  const lines = reason
    .split('\n')
    .filter((line) => !/^\s*$|^\s+at .*(node:|node_modules)/.test(line));
  if (lines.length <= HEAD_LINES_MAX + TAIL_LINES_MAX) return lines;
  return [...lines.slice(0, HEAD_LINES_MAX), '...', ...lines.slice(-TAIL_LINES_MAX)];
}

const commands = {
  counts: () => {
    const tests = files.flatMap((file) => file.assertionResults);
    return ['passed', 'failed'].map(
      (state) => tests.filter((test) => test.status === state).length,
    );
  },
  failures: () =>
    files
      .flatMap(listFailures)
      .flatMap(({ name, reason = '' }) => [
        `FAILED: ${name}`,
        ...summarize(reason).map((line) => `  ${line}`),
      ]),
};

for (const line of commands[command]()) console.log(line);
