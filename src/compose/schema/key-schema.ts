/**
 * Types and builders for the schema of a manifest key. The parser and the reference page both use
 * these schemas, so they cannot drift apart.
 */

/** The kinds of map that a manifest consists of. */
export type SectionName =
  | "top"
  | "include"
  | "service"
  | "extends"
  | "build"
  | "build_secret"
  | "env_file"
  | "port"
  | "mount"
  | "bind"
  | "mount_volume"
  | "mount_image"
  | "mount_tmpfs"
  | "device"
  | "ulimit"
  | "logging"
  | "blkio_config"
  | "blkio_weight"
  | "blkio_rate"
  | "ingress"
  | "redirect"
  | "rate_limit"
  | "hsts"
  | "cors"
  | "forward_auth"
  | "healthcheck"
  | "x-healthcheck"
  | "depends_on"
  | "deploy"
  | "update_config"
  | "rollback_config"
  | "restart_policy"
  | "resources"
  | "limits"
  | "reservations"
  | "device_request"
  | "generic_resource"
  | "discrete_resource"
  | "hook"
  | "pre_start"
  | "x-pre_deploy"
  | "placement"
  | "preference"
  | "x-placement"
  | "x-update"
  | "x-balance"
  | "x-failover"
  | "x-autoscale"
  | "x-schedule"
  | "x-job"
  | "triggers"
  | "schedule"
  | "x-network"
  | "network"
  | "attachment"
  | "external"
  | "volume"
  | "x-export"
  | "x-copies"
  | "x-snapshots"
  | "x-backup"
  | "value_use"
  | "config"
  | "secret";

/** The type of a key's value. It also determines how files are merged: see `mergeTrees`. */
export type ValueType =
  /** `isPath`: a file path, relative to the manifest that contains it. */
  | {
      readonly kind: "text";
      readonly isPath?: true;
      /** An empty string counts as absent, which allows an empty variable as the value. */
      readonly mayBeEmpty?: true;
    }
  | { readonly kind: "boolean" }
  | { readonly kind: "integer"; readonly minimum: number; readonly maximum: number }
  | { readonly kind: "number"; readonly minimum: number; readonly maximum: number }
  | { readonly kind: "duration"; readonly minimumMs: number }
  | { readonly kind: "bytes"; readonly minimum: number }
  | { readonly kind: "cpus" }
  | {
      readonly kind: "choice";
      readonly values: readonly string[];
      /**
       * Values from the Compose Specification that Skein does not support yet. A trailing `*` is a
       * wildcard.
       */
      readonly notYet: readonly string[];
      /** Alternative spellings that other tools accept. */
      readonly aliases?: Readonly<Record<string, string>>;
      /** Ignoring a `notYet` value could lose or expose data, so it is always an error. */
      readonly isProtective?: true;
    }
  /** A string or a list of strings, replaced as a whole when merging. */
  | { readonly kind: "command" }
  /** A list of strings, or a single string. */
  | { readonly kind: "texts"; readonly isPath?: true }
  /** A map of strings, or a list of `KEY=value`. */
  | { readonly kind: "pairs" }
  /** A map from host names to addresses, or a list of `HOST:ADDRESS`. */
  | { readonly kind: "hosts" }
  /** A map with the keys of a section. */
  | { readonly kind: "section"; readonly section: SectionName; readonly mayBeEmpty?: true }
  /** A string in the format `shape`, or a map with the keys of a section. */
  | { readonly kind: "short"; readonly section: SectionName; readonly shape: string }
  /** A map from names to sections, or also to strings if `shape` is set. */
  | { readonly kind: "named"; readonly section: SectionName; readonly shape?: string }
  /** A list of names, or a map from names to maps with the keys of a section. */
  | { readonly kind: "references"; readonly section: SectionName }
  /** A list of strings in the format `shape`, or of maps with the keys of a section. */
  | {
      readonly kind: "items";
      readonly section?: SectionName;
      readonly shape: string;
      readonly isPath?: true;
      /** How items from different files are matched when merging. Default: by their whole text. */
      readonly identity?: "port" | "target" | "file";
    }
  | { readonly kind: "any" };

type ChoiceType = Extract<ValueType, { kind: "choice" }>;

/**
 * - `supported`: implemented.
 * - `no-effect`: harmless to ignore, so it is accepted with a notice.
 * - `not-yet`: ignoring it would change the service. An error, except with `--allow-ignored`.
 * - `never-ignored`: ignoring it could lose data or open access. Always an error.
 */
export type KeySchema =
  | {
      readonly status: "supported";
      readonly type: ValueType;
      /** A value in YAML that changes what is deployed. */
      readonly example: string;
      readonly note: string;
    }
  | {
      readonly status: "no-effect" | "not-yet" | "never-ignored";
      readonly type: ValueType;
      /** The first sentence describes the key. The rest is shown as the hint. */
      readonly note: string;
      /** Values that match Skein's behaviour, and are therefore accepted silently. */
      readonly defaults: readonly (string | boolean)[];
    };

export type SectionSchema = Readonly<Record<string, KeySchema>>;

export const text: ValueType = { kind: "text" };
export const optionalText: ValueType = { kind: "text", mayBeEmpty: true };
export const boolean: ValueType = { kind: "boolean" };
export const cpus: ValueType = { kind: "cpus" };
export const command: ValueType = { kind: "command" };
export const texts: ValueType = { kind: "texts" };
export const pairs: ValueType = { kind: "pairs" };

export const path: ValueType = { kind: "text", isPath: true };

const any: ValueType = { kind: "any" };

export function integer(minimum: number, maximum: number): ValueType {
  return { kind: "integer", minimum, maximum };
}

export function duration(minimumMs = 0): ValueType {
  return { kind: "duration", minimumMs };
}

export function bytes(minimum = 1): ValueType {
  return { kind: "bytes", minimum };
}

export function choice(values: readonly string[], notYet: readonly string[] = []): ChoiceType {
  return { kind: "choice", values, notYet };
}

/** Creates a choice whose `notYet` values are never ignored. */
export function protectiveChoice(values: readonly string[], notYet: readonly string[]): ChoiceType {
  return { kind: "choice", values, notYet, isProtective: true };
}

export function section(name: SectionName): ValueType {
  return { kind: "section", section: name };
}

export function supported(type: ValueType, example: string, note: string): KeySchema {
  return { status: "supported", type, example, note };
}

type UnsupportedOptions = {
  /** Validates the value even though the key is not implemented. */
  readonly type?: ValueType;
  readonly defaults?: readonly (string | boolean)[];
};

export function noEffect(
  note: string,
  { type = any, defaults = [] }: UnsupportedOptions = {},
): KeySchema {
  return { status: "no-effect", type, note, defaults };
}

export function notYet(
  note: string,
  { type = any, defaults = [] }: UnsupportedOptions = {},
): KeySchema {
  return { status: "not-yet", type, note, defaults };
}

export function neverIgnored(
  note: string,
  { type = any, defaults = [] }: UnsupportedOptions = {},
): KeySchema {
  return { status: "never-ignored", type, note, defaults };
}

/** Whether a value is in the Compose Specification but not supported yet. */
export function isUnsupportedChoice(
  { notYet }: { readonly notYet: readonly string[] },
  value: string,
): boolean {
  return notYet.some((known) =>
    known.endsWith("*") ? value.startsWith(known.slice(0, -1)) : value === known,
  );
}

/** Describes a type as a noun phrase, such as "a list of strings". */
export function describeType(type: ValueType): string {
  switch (type.kind) {
    case "text":
      return "a string";
    case "boolean":
      return "true or false";
    case "integer":
      return `a whole number from ${type.minimum} to ${type.maximum}`;
    case "number":
      return `a number from ${type.minimum} to ${type.maximum}`;
    case "duration":
      return type.minimumMs > 0
        ? "a duration longer than zero, such as `1m30s`"
        : "a duration such as `1m30s`";
    case "bytes":
      return type.minimum > 1
        ? `an amount of memory of at least ${type.minimum / 2 ** 20}M, such as \`256M\``
        : "an amount of memory such as `256M`";
    case "cpus":
      return "a number of CPUs from 0.001 to 1024, such as `0.5`";
    case "choice":
      return formatAlternatives(type.values);
    case "command":
      return "a string, or a list of strings";
    case "texts":
      return "a list of strings";
    case "pairs":
      return "a map, or a list of `KEY=value`";
    case "hosts":
      return "a map, or a list of `HOST:ADDRESS`";
    case "section":
      return "a map";
    case "short":
      return `\`${type.shape}\`, or a map`;
    case "named":
      return type.shape === undefined
        ? "a map of names"
        : `a map from names to \`${type.shape}\` or maps`;
    case "references":
      return "a list of names, or a map from names to maps";
    case "items":
      return type.section === undefined
        ? `a list of \`${type.shape}\``
        : `a list of \`${type.shape}\` or maps`;
    case "any":
      return "any value";
  }
}

function formatAlternatives(values: readonly string[]): string {
  const quoted = values.map((value) => `\`${value}\``);
  if (quoted.length < 2) return quoted.join("");
  return `${quoted.slice(0, -1).join(", ")} or ${quoted.at(-1)}`;
}
