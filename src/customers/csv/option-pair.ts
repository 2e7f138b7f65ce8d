/** Parses the options of an import that have the form `NAME=VALUE`, such as `--column 'Tier=plan'`. */

export type OptionPair = readonly [name: string, value: string];

/** NAME may itself contain `=`. For any other text, throws the error from `createError`. */
export function parsePair(text: string, createError: () => Error): OptionPair {
  const separator = text.lastIndexOf('=');
  if (separator < 1) throw createError();
  return [text.slice(0, separator).trim(), text.slice(separator + 1).trim()];
}
