const maxSlips = 5;

/** The hint for a word that is none of those that may stand there. */
export function didYouMean(word: string, candidates: Iterable<string>): string | undefined {
  const meant = nearest(word, candidates);
  return meant === undefined ? undefined : `did you mean \`${meant}\`?`;
}

/**
 * The candidate that was probably meant, or `undefined` when none is close: about one slip
 * (a wrong, missing, extra or swapped letter) in three letters is forgiven, and five in all.
 */
export function nearest(word: string, candidates: Iterable<string>): string | undefined {
  const wanted = normalise(word);
  // Longer words than any key cannot be a slip, and comparing them would only cost time.
  if (wanted.length > 64) return undefined;
  let best: { readonly candidate: string; readonly distance: number } | undefined;
  for (const candidate of candidates) {
    const other = normalise(candidate);
    const forgiven = Math.max(1, Math.floor(Math.min(wanted.length, other.length) / 3));
    const atMost = Math.min(forgiven, (best?.distance ?? maxSlips + 1) - 1);
    const distance = slips(wanted, other, atMost);
    if (distance <= atMost) best = { candidate, distance };
  }
  return best?.candidate;
}

/** `restartPolicy`, `restart-policy` and `restart_policy` are the same word to a person. */
function normalise(word: string): string {
  if (!/[A-Z-]/.test(word)) return word;
  return word
    .replace(/([a-z])([A-Z])/g, "$1_$2")
    .replaceAll("-", "_")
    .toLowerCase();
}

/**
 * Damerau-Levenshtein distance in which no letter is touched twice (optimal string alignment).
 * Infinite where it is more than `atMost`, which is found out sooner.
 */
export function slips(left: string, right: string, atMost: number): number {
  if (Math.abs(left.length - right.length) > atMost) return Number.POSITIVE_INFINITY;
  let beforePrevious: number[] = [];
  let previous = Array.from({ length: right.length + 1 }, (_, index) => index);
  for (let row = 1; row <= left.length; row += 1) {
    const current = [row];
    let least = row;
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
      least = Math.min(least, distance);
    }
    // No row is cheaper than the one before it.
    if (least > atMost) return Number.POSITIVE_INFINITY;
    beforePrevious = previous;
    previous = current;
  }
  return at(previous, right.length);
}

function at(row: readonly number[], column: number): number {
  return row[column] ?? Number.POSITIVE_INFINITY;
}
