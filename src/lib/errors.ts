/**
 * The base class of Skein's errors, with a code, a message for the user and a cause. Each folder
 * defines a closed union of codes. Callers branch on `code`, never on the message.
 */
export class CodedError<
  Code extends string,
  Reason extends string = string,
  Details extends object = object,
> extends Error {
  readonly code: Code;
  /** Distinguishes failures of one `code`, where a caller needs that. */
  declare readonly reason?: Reason;
  declare readonly details?: Details;

  constructor(
    code: Code,
    message: string,
    options?: ErrorOptions & {
      readonly reason?: Reason | undefined;
      readonly details?: Details | undefined;
    },
  ) {
    super(message, options);
    this.name = new.target.name;
    this.code = code;
    if (options?.reason !== undefined) this.reason = options.reason;
    if (options?.details !== undefined) this.details = options.details;
  }
}

/**
 * Throws if an invariant is violated. Enabled in production, where the process exits and recovers
 * from disk.
 */
export function assert(condition: unknown, invariant: string): asserts condition {
  if (!condition) throw new Error(`Invariant violated: ${invariant}`);
}

/** Makes a `switch` over a union exhaustive: a missing case does not compile. */
export function assertNever(value: never): never {
  throw new Error(`Invariant violated: unexpected variant ${JSON.stringify(value)}`);
}

/** Returns the message of any thrown value. Filesystem errors get an explanation. */
export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return explainFileError(error) ?? error.message;
}

/** Returns any thrown value as an Error. */
export function toError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}

/** Explanations and remedies for filesystem error codes. */
const fileProblems: Readonly<Record<string, string>> = {
  EACCES: "access is denied (run it as the user who owns the file)",
  EDQUOT: "the disk quota is exceeded (free some space)",
  EEXIST: "it already exists",
  EIO: "the disk reports an I/O error (check the disk)",
  EISDIR: "it is a directory",
  ELOOP: "too many levels of symbolic links",
  EMFILE: "too many files are open (raise the limit, ulimit -n)",
  ENOENT: "it does not exist",
  ENOSPC: "the disk is full (free some space)",
  ENOTDIR: "a component of its path is not a directory",
  EPERM: "the operation is not allowed",
  EROFS: "the filesystem is read-only (remount it read-write)",
};

/**
 * Explains an error such as `ENOSPC: no space left on device, write`. Returns undefined for other
 * errors.
 */
function explainFileError(error: Error): string | undefined {
  if (!("syscall" in error) || typeof error.syscall !== "string") return undefined;
  // Keep socket errors, whose messages include the address.
  if (["connect", "bind", "listen"].includes(error.syscall)) return undefined;
  const code = codeOf(error) ?? "";
  const problem = fileProblems[code];
  if (problem === undefined) return undefined;
  const path = "path" in error && typeof error.path === "string" ? `${error.path}: ` : "";
  return `${path}${problem} [${code}, ${error.syscall}]`;
}

/** Returns the `code` of any thrown value, such as `ENOENT` or `not_found`. */
export function codeOf(error: unknown): string | undefined {
  if (typeof error !== "object" || error === null || !("code" in error)) return undefined;
  return typeof error.code === "string" ? error.code : undefined;
}

/** Returns an error handler that turns the errors with these codes into undefined. */
export function ignoreCodes(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!codes.includes(codeOf(error) ?? "")) throw error;
  };
}
