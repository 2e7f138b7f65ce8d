/** Counts the insertions, deletions, substitutions and adjacent transpositions that turn `a` into `b`. */
export function editDistance(a: string, b: string): number {
  let twoRowsBack: number[] = [];
  let previousRow = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i += 1) {
    const row = [i];
    for (let j = 1; j <= b.length; j += 1) {
      const isSame = a[i - 1] === b[j - 1];
      let best = Math.min(
        (previousRow[j] as number) + 1,
        (row[j - 1] as number) + 1,
        (previousRow[j - 1] as number) + (isSame ? 0 : 1),
      );
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]) {
        best = Math.min(best, (twoRowsBack[j - 2] as number) + 1);
      }
      row.push(best);
    }
    twoRowsBack = previousRow;
    previousRow = row;
  }
  return previousRow[b.length] as number;
}

/** A word of up to this length may differ by only one edit. Two edits would probably make it a different word. */
const SHORT_WORD_LENGTH_MAX = 5;

/** Returns the name with a spelling closest to `word`, or null if none is close. The first name wins a tie. */
export function findClosestName(
  word: string,
  names: Iterable<string>,
  getSpellings: (name: string) => readonly string[],
): string | null {
  let closest: string | null = null;
  let bestDistance = word.length > SHORT_WORD_LENGTH_MAX ? 3 : 2;
  for (const name of names) {
    const distance = Math.min(
      ...getSpellings(name).map((spelling) => editDistance(word, spelling)),
    );
    if (distance >= bestDistance) continue;
    bestDistance = distance;
    closest = name;
  }
  return closest;
}
