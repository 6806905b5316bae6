// What a node reports when a deploy asks whether it supports pools and backups.

import type { Abortable, NodeId } from "../../lib/index.ts";

export type StorageSupport = {
  readonly pools?:
    | {
        /** What the host lacks, with the remedy. */
        readonly unsupported?: string | undefined;
        readonly freeBytes: number;
        readonly volumeBytes: Readonly<Record<string, number>>;
      }
    | undefined;
  /** By address, why the node cannot use a repository, with the remedy. */
  readonly repositories: Readonly<Record<string, string>>;
};

/** With `volumes`, even none, the node probes for pools, and measures those plain volumes. */
export type CheckStorageSupport = (
  node: NodeId,
  request: { readonly volumes?: string[] | undefined; readonly repositories: string[] },
  options: Abortable,
) => Promise<StorageSupport>;
