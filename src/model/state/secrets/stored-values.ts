// Secrets, configs and registry credentials with their versions, as held in the replicated state.

import {
  type StoredValueName,
  storedValueKey,
  valueCommands,
} from "../../spec/storage/stored-value-spec.ts";

export { type StoredValueName, storedValueKey };

/**
 * Envelope encryption: `box` is encrypted with its own data key, and `key` is that key sealed for
 * the voters. Both are base64.
 */
export type Envelope = { readonly key: string; readonly box: string };

/**
 * A config refers to a blob (`piece`). Secrets and registry credentials are stored inline, sealed.
 */
export type ValueBody =
  | { readonly kind: "piece"; readonly digest: string; readonly size: number }
  | ({ readonly kind: "sealed" } & Envelope);

/** The sealed digest of a secret's content. Unsealed, it would allow offline guessing. */
type Fingerprint = Envelope & {
  /** An earlier cluster key could read the same content in another version. */
  readonly isExposed?: true;
};

export type VersionFingerprint = Fingerprint & { readonly version: number };

export type ValueVersion = {
  readonly version: number;
  /** The proposer's wall-clock time. */
  readonly atMs: number;
  /** The content is a template, expanded for each container. */
  readonly isTemplate?: true;
  /** Dropped once nothing can need it. */
  readonly body?: ValueBody;
  /** Outlasts the body, so that a deploy can recognise a value that was rotated away. */
  readonly fingerprint?: Fingerprint;
};

/** Without a version, refers to the current one. */
export type ValueReference = StoredValueName & { readonly version?: number | undefined };

export type VersionReference = StoredValueName & { readonly version: number };

/** A config, secret or registry credential. */
export type StoredValue = StoredValueName & {
  readonly labels: Readonly<Record<string, string>>;
  /**
   * The version that services get, or 0 for none. A later version is staged until a deploy uses
   * it, and again when that deploy has gone back.
   */
  readonly current: number;
  /** In ascending order. */
  readonly versions: readonly ValueVersion[];
  /** The value is deployed along with its services, and removed with the last of them. */
  readonly goesWithUsers?: true;
};

/** Keyed by {@link storedValueKey}. */
export type StoredValues = ReadonlyMap<string, StoredValue>;

type WithValues = { readonly values?: StoredValues };

export function findStoredValue(
  { values }: WithValues,
  name: StoredValueName,
): StoredValue | undefined {
  return values?.get(storedValueKey(name));
}

export function findValueVersion(
  state: WithValues,
  reference: ValueReference,
): ValueVersion | undefined {
  const value = findStoredValue(state, reference);
  return value?.versions.find(({ version }) => version === (reference.version ?? value.current));
}

/** The highest version assigned so far, or 0. */
export function lastVersion(value: StoredValue | undefined): number {
  return value?.versions.at(-1)?.version ?? 0;
}

/** Formats the error for a missing value or version, with its remedy. */
export function describeMissingValue(reference: ValueReference): string {
  const { kind, name, version } = reference;
  if (kind === "login") return `Registry credential ${name} not found. See: skein registry ls`;
  return version === undefined
    ? `The ${storedValueKey(reference)} does not exist. Create it with: skein ${valueCommands[kind]} set ${name} FILE`
    : `Version ${version} of ${storedValueKey(reference)} is no longer stored. Deploy the service again: skein up`;
}
