// The interface for finding the listening sockets of a task.

/** Selects the sockets to scan. */
export type SocketOwner =
  /** All sockets in this process's network namespace. */
  | { readonly kind: "network"; readonly pid: number }
  /** The sockets in the host's network that belong to these processes or their descendants. */
  | { readonly kind: "processes"; readonly pids: readonly number[] };

/** A listening socket that is reachable over IPv4. */
export type ListeningSocket = {
  readonly protocol: "tcp" | "udp";
  /** `0.0.0.0` means any address. */
  readonly address: string;
  readonly port: number;
};

/**
 * A single scan of the kernel's sockets. Data shared by several owners is read once. Methods return
 * undefined if the process has exited or belongs to another user.
 */
export interface SocketScanner {
  /**
   * Returns a cheap value that changes when the listeners do. For a network namespace it also
   * changes with connections, and misses one socket replacing another.
   */
  fingerprint(owner: SocketOwner): Promise<string | undefined>;
  /** Can take tens of milliseconds, because the kernel walks its whole connection table. */
  listeners(owner: SocketOwner): Promise<readonly ListeningSocket[] | undefined>;
}
