/** Formats a count with its noun: `1 task`, `2 tasks`. */
export function pluralize(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
