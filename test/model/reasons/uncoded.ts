/** A failure, pending reason or warning for tests in which its code does not matter. */
export function uncoded(message: string) {
  return { reason: "unknown", message, details: {} } as const;
}
