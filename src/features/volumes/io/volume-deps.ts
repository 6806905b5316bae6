import type { LocalImageInfo } from "../../../agent/runtime/image-store.ts";
import type { ContainerRuntime } from "../../../agent/runtime/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import type { TaskFailure } from "../../../model/reasons/schemas.ts";
import type { DatabaseStart } from "../../../model/state/databases/database-start.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventDraft } from "../../events/index.ts";
import type { LocalPools } from "../../replication/local-pools.ts";
import type { StorageGuardOptions } from "../storage-guard.ts";

/** The dependencies of the volumes feature. */
export type VolumeDeps = Pick<
  NodeContext,
  | "network"
  | "observations"
  | "isLeader"
  | "isSettled"
  | "content"
  | "submit"
  | "self"
  | "state"
  | "clock"
  | "logger"
> & {
  readonly runtime: Pick<
    ContainerRuntime,
    "volumes" | "remove" | "list" | "info" | "openExec" | "files" | "images" | "pauses"
  >;
  /** Resolves once this node has applied everything committed so far. */
  readonly catchUp: (options: Abortable) => Promise<unknown>;
  /** Records an event about a volume or directory. */
  readonly recordEvent: (reason: EventDraft["reason"], volume: string, message: string) => void;
  /** Records why a database's update was refused. */
  readonly recordRefusal?: (start: DatabaseStart, failure: TaskFailure) => void;
  /** Finds an image of a spec in this node's engine. */
  readonly findImage?: (image: string, options: Abortable) => Promise<LocalImageInfo | undefined>;
  /** Called before a copy or import replaces a volume's files. */
  readonly beforeFilling: (volume: string, options: Abortable) => Promise<void>;
  /** Absent if the node runs no replicator. The first call loads it. */
  readonly pools?: LocalPools;
  readonly wasFormerDiskStale?: NonNullable<StorageGuardOptions["wasFormerDiskStale"]>;
  readonly wasDiskEverStale?: NonNullable<StorageGuardOptions["wasDiskEverStale"]>;
  readonly dataDirectory: string;
  /** Aborts when the daemon stops. */
  readonly signal: AbortSignal;
};
