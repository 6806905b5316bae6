// The interface for exec and attach sessions: the stdio streams of a process in a container.

/** A command to run in a running container. */
export type ExecRequest = {
  readonly argv: readonly string[];
  /** Added to the container's environment. */
  readonly environment: Readonly<Record<string, string>>;
  readonly workingDirectory?: string | undefined;
  readonly user?: string | undefined;
  /** Grants all capabilities. */
  readonly privileged?: true | undefined;
  /** Allocates a TTY, which merges stderr into stdout. */
  readonly tty: boolean;
  readonly stdin: boolean;
};

export type TerminalSize = { readonly columns: number; readonly rows: number };

export type SessionOutput = {
  readonly stream: "stdout" | "stderr";
  readonly bytes: Uint8Array;
};

/** The state of a process after its output has ended. */
export type SessionOutcome =
  | { readonly kind: "exited"; readonly exitCode: number }
  /** The process keeps running without this session. */
  | { readonly kind: "detached" };

/**
 * The streams of a process in a container. They close when the signal used to open them aborts.
 * Disposing the session releases them and, if the engine allows it, kills a running exec command.
 */
export interface ContainerSession extends AsyncDisposable {
  /** Can be read only once. A slow reader applies backpressure to the process. */
  output(): AsyncIterable<SessionOutput>;
  /** Resolves when more can be written. Input after the process has exited is dropped. */
  write(bytes: Uint8Array): Promise<void>;
  endInput(): void;
  /** Does nothing without a TTY. */
  resize(size: TerminalSize): Promise<void>;
  /** Signals the container's main process. Not available for exec commands. */
  signal?(name: string): Promise<void>;
  /** Call after the output has ended. */
  outcome(): Promise<SessionOutcome>;
}
