import type { Abortable } from "../../lib/index.ts";
import type { ObjectName } from "../../model/state/objects/stored-object.ts";
import type { ValueSetRecord } from "../../model/state/secrets/value-set-record.ts";
import type { ValueSet } from "../../model/state/secrets/value-sets.ts";

export type WriteOptions = Abortable & {
  readonly isDryRun: boolean;
  /** The set that this one replaces, and the bearer token of the client, which may read it. */
  readonly replaces?: ValueSet | undefined;
  readonly proof?: string | undefined;
};

export type ValueSetContent = {
  readonly values: ReadonlyMap<string, Uint8Array>;
  /** The keys of a ConfigMap that were not given as text. */
  readonly binaryKeys: readonly string[];
  /** Stored with the values, because tools copy the values into annotations. */
  readonly annotations: Readonly<Record<string, string>>;
};

/** One node's access to the content of ConfigMaps and Secrets. */
export interface ValueSets {
  /** Returns the record to commit. Its blob, if any, is by then stored on a quorum. */
  write(name: ObjectName, content: ValueSetContent, options: WriteOptions): Promise<ValueSetRecord>;
  /** For this node's tasks and proxy. A Secret's key is cached for as long as they need it. */
  open(set: ValueSet, options: Abortable): Promise<ValueSetContent["values"]>;
  /** For an authorized API client, with its bearer token. No key is cached. */
  read(
    set: ValueSet,
    client: Abortable & { readonly proof?: string | undefined },
  ): Promise<ValueSetContent>;
  /** Returns the keys of `values` with a value that the Secret had before, and no longer has. */
  listSupersededKeys(
    set: ValueSet,
    values: ValueSetContent["values"],
    client: Abortable & { readonly proof?: string | undefined },
  ): Promise<readonly string[]>;
}
