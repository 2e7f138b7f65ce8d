/**
 * A transcript is a text file of commands (`> tick 1 to election`), each followed by its output. A test passes if
 * replaying the commands reproduces the file.
 */

/** Returns the transcript with fresh output for each command. Blank lines and `#` comments are kept. */
export function replayTranscript(
  text: string,
  run: (command: string) => readonly string[],
): string {
  return text
    .split('\n')
    .flatMap((line) => {
      if (line.startsWith('> ')) return [line, ...run(line.slice(2))];
      return line === '' || line.startsWith('#') ? [line] : [];
    })
    .join('\n');
}
