/** The path in a host that is written as a path or as `unix:PATH`. */
export function parseSocketPath(host: string): string | undefined {
  return /^(?:\/|unix:)/.test(host) ? host.replace(/^unix:(\/\/)?/, "") : undefined;
}
