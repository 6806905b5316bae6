// Resource quantities such as `250m` and `64Mi`.

const quantityPattern =
  /^([+-]?(?:\d+(?:\.\d*)?|\.\d+))(?:([KMGTPE])i|([numkMGTPE])|[eE]([+-]?\d+))?$/;

/** Returns undefined for invalid text. */
export function parseQuantity(quantity: string | number | undefined): number | undefined {
  const [, digits, binary, decimal, exponent = 0] = quantityPattern.exec(`${quantity}`) ?? [];
  if (digits === undefined) return undefined;
  if (binary) return Number(digits) * 1024 ** ("KMGTPE".indexOf(binary) + 1);
  return Number(`${digits}e${decimal ? 3 * ("num kMGTPE".indexOf(decimal) - 3) : exponent}`);
}

export function formatCpu(millis: number): string {
  return millis % 1_000 === 0 ? `${millis / 1_000}` : `${millis}m`;
}

/** Uses the largest binary suffix that keeps the number whole. */
export function formatMemory(bytes: number): string {
  const suffixes = ["", "Ki", "Mi", "Gi", "Ti"];
  const power = suffixes.findLastIndex((_, i) => i === 0 || (bytes > 0 && bytes % 1024 ** i === 0));
  return `${bytes / 1024 ** power}${suffixes[power]}`;
}
