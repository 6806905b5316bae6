/** What the cluster keeps by name and version. A login is for a registry, and in no container. */
export const valueKinds = ["config", "secret", "login"] as const;
export type ValueKind = (typeof valueKinds)[number];

/** Names hold in the whole cluster. */
export type ValueName = { readonly kind: ValueKind; readonly name: string };

/** Also how people read it: `secret shop_db`. */
export function valueKey({ kind, name }: Readonly<Record<keyof ValueName, string>>): string {
  return `${kind} ${name}`;
}

/** What is sealed has to fit into one entry of the log, a config into one request. */
export const maxValueBytes: Readonly<Record<ValueKind, number>> = {
  config: 2_048 * 1024,
  secret: 500 * 1024,
  login: 64 * 1024,
};

/** The command that looks after each kind. */
export const valueCommands: Readonly<Record<ValueKind, string>> = {
  config: "config-file",
  secret: "secret",
  login: "registry",
};

export const valueNameRule = "at most 200 letters, digits, `_`, `.` and `-`, not dots alone";

export function isValueName(kind: ValueKind, name: string): boolean {
  return (kind === "login" ? /^[!-~]{1,400}$/ : /^(?!\.+$)[\w.-]{1,200}$/).test(name);
}

export const usualValueMode = 0o444;
export const maxOwnerId = 2 ** 32 - 2;

/** A config or a secret as a file of a container. */
export type ValueUse = {
  readonly kind: "config" | "secret";
  readonly name: string;
  /** Absent only in what is submitted: the one that is current then. */
  readonly version?: number | undefined;
  readonly target: string;
  /** Absent: everybody in the container reads it. */
  readonly mode?: number | undefined;
  /** Absent: those of `user`, where that is a number, else root's. */
  readonly uid?: number | undefined;
  readonly gid?: number | undefined;
};
