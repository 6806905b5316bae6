import { type ValueName, valueCommands, valueKey } from "../../spec/storage/value-spec.ts";

export { type ValueName, valueKey };

/** Bytes encrypted with a key of their own, and that key sealed for the voters. Both base64. */
export type Envelope = { readonly key: string; readonly box: string };

/** Of a config the log names a piece of content; secrets and logins stand in it, sealed. */
export type ValueBody =
  | { readonly kind: "piece"; readonly digest: string; readonly size: number }
  | ({ readonly kind: "sealed" } & Envelope);

export type ValueVersion = {
  readonly version: number;
  /** Proposer's wall clock, ms. */
  readonly atMs: number;
  /** It is filled in for each container. */
  readonly isTemplate?: true;
  /** Absent once nothing can need it any more. */
  readonly body?: ValueBody;
};

/** Without a version: the current one. */
export type ValueReference = ValueName & { readonly version?: number | undefined };

/** A config, a secret or a login. */
export type StoredValue = ValueName & {
  readonly labels: Readonly<Record<string, string>>;
  /** What its users get; 0 for none. A later one is staged: it waits for a service to name it. */
  readonly current: number;
  /** In order. */
  readonly versions: readonly ValueVersion[];
  /** Whoever submits its users brings it along, so it is removed with the last of them. */
  readonly goesWithUsers?: true;
};

/** By {@link valueKey}. */
export type Values = ReadonlyMap<string, StoredValue>;

type WithValues = { readonly values?: Values };

export function findValue({ values }: WithValues, name: ValueName): StoredValue | undefined {
  return values?.get(valueKey(name));
}

export function findVersion(state: WithValues, wanted: ValueReference): ValueVersion | undefined {
  const value = findValue(state, wanted);
  return value?.versions.find(({ version }) => version === (wanted.version ?? value.current));
}

/** The highest number given so far; 0 where there is none. */
export function lastVersion(value: StoredValue | undefined): number {
  return value?.versions.at(-1)?.version ?? 0;
}

/** For what was asked for and is not there, with the remedy. */
export function missingValueText(wanted: ValueReference): string {
  const { kind, name, version } = wanted;
  if (kind === "login") return `There is no login ${name}. See: skein registry ls`;
  return version === undefined
    ? `There is no ${valueKey(wanted)}. Make it with: skein ${valueCommands[kind]} set ${name} FILE`
    : `Version ${version} of ${valueKey(wanted)} is not kept. Submit the service again: skein up`;
}
