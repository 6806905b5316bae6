// Old proxies: processes that an upgrade has replaced, and that still serve their open connections.

/**
 * The most that a node runs, since each holds its memory. At this number the daemon keeps its
 * current proxy rather than close a connection.
 */
export const oldProxiesMax = 4;

/** What a node reports about one of its old proxies. */
export type OldProxyReport = {
  readonly pid: number;
  readonly replacedAtMs: number;
  /** Absent if the proxy does not report it. */
  readonly connections?: number | undefined;
};
