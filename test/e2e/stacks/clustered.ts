// What the test of clustered stacks needs to know about an application that forms its own cluster.

/** One running container of a stack. */
export type Member = {
  readonly service: string;
  /** The number of its test host. */
  readonly host: number;
  /** Runs a program in the container, and returns its output. Throws if it fails. */
  run(...argv: readonly string[]): Promise<string>;
};

/** Each function asks the application itself, makes one attempt, and throws if that fails. */
export type ClusteredApplication = {
  /** The stack's folder, and its namespace. */
  readonly name: string;
  /** The three services that hold the data. */
  readonly servers: readonly string[];
  /** Throws unless this member sees all others as healthy. */
  assertWhole(member: Member): Promise<void>;
  /** Whether this server is the one that orders all writes. */
  isLeader(server: Member): Promise<boolean>;
  /** Asks the leader to hand over. Absent if the successor cannot be chosen. */
  moveLeader?(leader: Member, successor: Member): Promise<void>;
  /** Stores a value as a client of this server would, and waits until another server has it too. */
  write(server: Member, value: string): Promise<void>;
  /** Lists the stored values. */
  read(server: Member): Promise<readonly string[]>;
};
