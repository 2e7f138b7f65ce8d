/** Reads what the runbooks tell an operator who has been paged. */
import { readAlerts, readRunbooks } from '../shipped.ts';

/** A runbook's anchor and the first words of one of its fixes, as in `bypassed: rq_timeout rises`. */
export type Advice = `${string}: ${string}`;

export interface FollowsAdvice {
  readonly name: string;
  /** The pages that the incident causes. */
  readonly pages: readonly string[];
  readonly follows: readonly Advice[];
}

export function listPages(): { readonly alert: string; readonly anchor: string }[] {
  return readAlerts()
    .filter(({ labels }) => labels?.['severity'] === 'page')
    .map(({ alert, annotations }) => ({
      alert,
      anchor: annotations?.['runbook_url']?.split('#')[1] ?? '',
    }));
}

/** Each list item after **Fix** is one cause with its fix. A runbook without such a list has a single fix. */
export function listAdvice(): Advice[] {
  const runbooks = readRunbooks();
  return [...new Set(listPages().map(({ anchor }) => anchor))].flatMap((anchor) => {
    const fix = runbooks.get(anchor)?.split('**Fix**')[1] ?? '';
    const items = fix.match(/(?<=^- ).*/gm) ?? [fix.replace(/^:?\s*/, '')];
    return items.map((item): Advice => `${anchor}: ${item.replaceAll(/[`*[]|\]\(.*?\)/g, '')}`);
  });
}

/** Returns the first command in a runbook that has these words. */
export function findRunbookCommand(anchor: string, words: string): string {
  const commands = readRunbooks()
    .get(anchor)
    ?.match(/(?<=`)weir [^`\n]+/g);
  const found = commands?.find((command) => command.includes(words));
  if (found === undefined) throw new Error(`the runbook ${anchor} has no command with '${words}'`);
  return found;
}
