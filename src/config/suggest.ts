/** Returns the candidate that is most similar to `word`, or undefined when none is similar enough. */
export function suggest(word: string, candidates: Iterable<string>): string | undefined {
  const wordFolded = fold(word);
  let best: string | undefined;
  let bestDistance = Math.floor(Math.max(wordFolded.length, 3) / 3) + 1;
  for (const candidate of candidates) {
    const candidateFolded = fold(candidate);
    const isPrefix = wordFolded.length >= 3 && candidateFolded.startsWith(wordFolded);
    const distance = isPrefix ? 1 : editDistance(wordFolded, candidateFolded);
    if (distance < bestDistance && distance < candidateFolded.length)
      [best, bestDistance] = [candidate, distance];
  }
  return best;
}

/** Returns the `count` candidates that are most similar to `word`, however little that is. */
export function nearestOf(word: string, candidates: readonly string[], count: number): string[] {
  const folded = fold(word);
  const distanceOf = (candidate: string): number =>
    editDistance(folded, fold(candidate)) / Math.max(folded.length, candidate.length);
  return candidates.toSorted((a, b) => distanceOf(a) - distanceOf(b)).slice(0, count);
}

/** Whether one slip of a finger turns `candidate` into `word`. */
export function isTypo(word: string, candidate: string): boolean {
  return editDistance(fold(word), fold(candidate)) <= 1;
}

/** Normalizes a word for comparison: lower case, without `-` and `_`. So `data_dir` equals `dataDir`. */
function fold(word: string): string {
  return word.slice(0, 256).toLowerCase().replaceAll(/[-_]/g, "").slice(0, 64);
}

/**
 * Returns how many changes turn one word into the other. A change inserts, removes or replaces a letter, or swaps two
 * adjacent letters.
 */
function editDistance(a: string, b: string): number {
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (let row = 1; row <= a.length; row++) {
    const current = [row];
    for (let column = 1; column <= b.length; column++) {
      const cost = a[row - 1] === b[column - 1] ? 0 : 1;
      let least = Math.min(previous[column]! + 1, current[column - 1]! + 1, previous[column - 1]! + cost);
      const isSwap = row > 1 && column > 1 && a[row - 1] === b[column - 2] && a[row - 2] === b[column - 1];
      if (isSwap) least = Math.min(least, beforePrevious[column - 2]! + 1);
      current.push(least);
    }
    [beforePrevious, previous] = [previous, current];
  }
  return previous[b.length]!;
}
