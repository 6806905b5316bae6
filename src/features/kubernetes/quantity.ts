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

const maxQuantityDigits = 100;
const nano = 10n ** 9n;

/**
 * The spelling that clients expect back: a whole number with the largest suffix of the same
 * family, so `0.5` is `500m` and `1.5Gi` is `1536Mi`. Returns undefined for invalid text.
 */
export function canonicalizeQuantity(text: string): string | undefined {
  const [, digits, binary, decimal, exponent] = quantityPattern.exec(text) ?? [];
  const power = decimal ? 3 * ("num kMGTPE".indexOf(decimal) - 3) : Number(exponent ?? 0);
  if (digits === undefined || digits.length + Math.abs(power) > maxQuantityDigits) return undefined;
  const shift = power + 9 - (digits.split(".")[1]?.length ?? 0);
  const factor = binary ? 1024n ** BigInt("KMGTPE".indexOf(binary) + 1) : 1n;
  const scaled = BigInt(digits.replaceAll(/\D/g, "")) * factor * 10n ** BigInt(Math.max(shift, 0));
  const divisor = 10n ** BigInt(Math.max(-shift, 0));
  const nanos = (scaled + divisor - 1n) / divisor;
  if (nanos === 0n) return "0";
  const sign = digits.startsWith("-") ? "-" : "";
  if (binary && nanos % nano === 0n && nanos >= 1024n * nano) {
    const [count, steps] = factorOut(nanos / nano, 1024n, 6);
    return `${sign}${count}${steps > 0 ? `${"KMGTPE"[steps - 1]}i` : ""}`;
  }
  const [count, steps] = factorOut(nanos, 1000n, 9);
  if (steps === 3) return `${sign}${count}`;
  return `${sign}${count}${exponent ? `e${3 * steps - 9}` : "num kMGTPE"[steps]}`;
}

function factorOut(value: bigint, base: bigint, maxSteps: number): [rest: bigint, steps: number] {
  let [rest, steps] = [value, 0];
  for (; steps < maxSteps && rest % base === 0n; steps++) rest /= base;
  return [rest, steps];
}
