/**
 * The kinds of stored value: configs, secrets and registry credentials (`login`). Each has a name
 * and versions. Credentials are never mounted in a container.
 */
export const storedValueKinds = ["config", "secret", "login"] as const;
export type StoredValueKind = (typeof storedValueKinds)[number];

/** Identifies a stored value. Names are cluster-wide. */
export type StoredValueName = { readonly kind: StoredValueKind; readonly name: string };

/** The map key and display name of a stored value: `secret shop_db`. */
export function storedValueKey({
  kind,
  name,
}: Readonly<Record<keyof StoredValueName, string>>): string {
  return `${kind} ${name}`;
}

/** Size limits. A sealed value must fit in one Raft log entry, and a config in one request. */
export const maxValueBytes: Readonly<Record<StoredValueKind, number>> = {
  config: 2_048 * 1024,
  secret: 500 * 1024,
  login: 64 * 1024,
};

/** The CLI command that manages each kind. */
export const valueCommands: Readonly<Record<StoredValueKind, string>> = {
  config: "config-file",
  secret: "secret",
  login: "registry",
};

export const valueNameRule = "at most 200 letters, digits, `_`, `.` and `-`, and not only dots";

export function isStoredValueName(kind: StoredValueKind, name: string): boolean {
  return (kind === "login" ? /^[!-~]{1,400}$/ : /^(?!\.+$)[\w.-]{1,200}$/).test(name);
}

export const defaultValueMode = 0o444;
export const maxOwnerId = 2 ** 32 - 2;

/** A config or secret mounted as a file in a container. */
export type ValueMount = {
  readonly kind: "config" | "secret";
  readonly name: string;
  /** Absent only in a submitted spec, where it means the current version. */
  readonly version?: number | undefined;
  readonly target: string;
  /** Defaults to world-readable. */
  readonly mode?: number | undefined;
  /** Defaults to the ids in `user` if that is numeric, otherwise root. */
  readonly uid?: number | undefined;
  readonly gid?: number | undefined;
};
