/** Whose sockets are meant. */
export type SocketOwner =
  /** All in the network of this process. */
  | { readonly kind: "network"; readonly pid: number }
  /** Those in the machine's network that these processes have, or what they have started. */
  | { readonly kind: "processes"; readonly pids: readonly number[] };

/** A socket that waits for callers over IPv4. */
export type Listener = {
  readonly protocol: "tcp" | "udp";
  /** `0.0.0.0`: any. */
  readonly address: string;
  readonly port: number;
};

/**
 * One look at the kernel's sockets: what owners have in common is read once. Undefined is what
 * cannot be read, as the process has ended or is another user's.
 */
export interface SocketLook {
  /**
   * Costs next to nothing, and changes when the listeners do. That of a network changes with its
   * connections too, and misses a socket that takes the place of another.
   */
  sign(owner: SocketOwner): Promise<string | undefined>;
  /** Costs up to some ten milliseconds: the kernel walks its table of all connections. */
  listeners(owner: SocketOwner): Promise<readonly Listener[] | undefined>;
}
