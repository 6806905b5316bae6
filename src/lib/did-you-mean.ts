const maxEdits = 5;

/** Returns a "did you mean" hint for an unknown word, if a candidate is close to it. */
export function didYouMean(word: string, candidates: Iterable<string>): string | undefined {
  const match = findClosestMatch(word, candidates);
  return match === undefined ? undefined : `did you mean \`${match}\`?`;
}

/**
 * Returns the closest candidate within one edit per three letters, and at most five edits. An edit
 * is a wrong, missing, extra or transposed letter.
 */
export function findClosestMatch(word: string, candidates: Iterable<string>): string | undefined {
  const input = normalise(word);
  // A word longer than any key is not a typo, and is slow to compare.
  if (input.length > 64) return undefined;
  let best: { readonly candidate: string; readonly distance: number } | undefined;
  for (const candidate of candidates) {
    const other = normalise(candidate);
    const tolerance = Math.max(1, Math.floor(Math.min(input.length, other.length) / 3));
    const limit = Math.min(tolerance, (best?.distance ?? maxEdits + 1) - 1);
    const distance = editDistance(input, other, limit);
    if (distance <= limit) best = { candidate, distance };
  }
  return best?.candidate;
}

/** Treats `restartPolicy`, `restart-policy` and `restart_policy` as the same word. */
function normalise(word: string): string {
  if (!/[A-Z-]/.test(word)) return word;
  return word
    .replace(/([a-z])([A-Z])/g, "$1_$2")
    .replaceAll("-", "_")
    .toLowerCase();
}

/**
 * Computes the optimal string alignment variant of the Damerau-Levenshtein distance. May return
 * infinity early if the distance exceeds `limit`.
 */
export function editDistance(left: string, right: string, limit: number): number {
  if (Math.abs(left.length - right.length) > limit) return Number.POSITIVE_INFINITY;
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: right.length + 1 }, (_, index) => index);
  for (let row = 1; row <= left.length; row += 1) {
    const current = [row];
    let rowMinimum = row;
    for (let column = 1; column <= right.length; column += 1) {
      const isSame = left[row - 1] === right[column - 1];
      const isSwapped = left[row - 1] === right[column - 2] && left[row - 2] === right[column - 1];
      const distance = Math.min(
        at(previous, column) + 1,
        at(current, column - 1) + 1,
        at(previous, column - 1) + (isSame ? 0 : 1),
        isSwapped ? at(beforePrevious, column - 2) + 1 : Number.POSITIVE_INFINITY,
      );
      current[column] = distance;
      rowMinimum = Math.min(rowMinimum, distance);
    }
    // A row's minimum never decreases.
    if (rowMinimum > limit) return Number.POSITIVE_INFINITY;
    beforePrevious = previous;
    previous = current;
  }
  return at(previous, right.length);
}

function at(row: readonly number[], column: number): number {
  return row[column] ?? Number.POSITIVE_INFINITY;
}
