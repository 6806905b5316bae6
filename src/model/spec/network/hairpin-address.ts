/**
 * The source of a connection that the proxy leads back to its client. That container holds its own
 * address, so replies to it would never leave. This is the first address of the cluster's range,
 * which no task has. Every resolver is among the 255 that follow.
 */
export function hairpinSourceAddress(resolver: string): string {
  return resolver.replace(/\d+$/, "0");
}
