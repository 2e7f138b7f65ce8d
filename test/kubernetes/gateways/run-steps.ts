import type { Operator } from './operator.ts';

/**
 * Runs a scenario's steps in order, prints their results as JSON by name, and exits. If a step fails, this
 * prints the output of the script `diagnosis` and rejects.
 */
export async function runSteps<Shell extends Operator>(
  steps: Readonly<Record<string, (operator: Shell) => Promise<unknown>>>,
  operator: Shell,
  diagnosis: string,
): Promise<never> {
  const results: Record<string, unknown> = {};
  for (const [name, step] of Object.entries(steps)) {
    const startedAt = performance.now();
    try {
      results[name] = (await step(operator)) ?? 'ok';
    } catch (error) {
      const state = await operator.run(
        `kubectl get pods --all-namespaces\n(${diagnosis}) 2>&1 || true`,
      );
      process.stderr.write(`${state}\n`);
      throw error;
    }
    const seconds = Math.round((performance.now() - startedAt) / 1000);
    process.stderr.write(`${name}: ${JSON.stringify(results[name])} in ${seconds} s\n`);
  }
  process.stdout.write(JSON.stringify(results));
  process.exit(0);
}
