/** Counts the insertions, deletions, substitutions and adjacent transpositions that turn `a` into `b`. */
export function editDistance(a: string, b: string): number {
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i += 1) {
    const row = [i];
    for (let j = 1; j <= b.length; j += 1) {
      const isSame = a[i - 1] === b[j - 1];
      let best = Math.min(
        (last[j] as number) + 1,
        (row[j - 1] as number) + 1,
        (last[j - 1] as number) + (isSame ? 0 : 1),
      );
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]) {
        best = Math.min(best, (beforeLast[j - 2] as number) + 1);
      }
      row.push(best);
    }
    beforeLast = last;
    last = row;
  }
  return last[b.length] as number;
}

/** In a word of up to this length, two edits more likely mean a different name than a typo. */
const SHORT_LENGTH = 5;

/** Returns the name with a spelling closest to `word`, or null if none is close. The first name wins a tie. */
export function findClosestName(
  word: string,
  names: Iterable<string>,
  getSpellings: (name: string) => readonly string[],
): string | null {
  let closest: string | null = null;
  let bestDistance = word.length > SHORT_LENGTH ? 3 : 2;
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
