import type { LocalImageInfo } from "../../../agent/runtime/image-store.ts";
import type { BackupStep } from "../../../api/contract/storage/volume-backups.ts";
import type { ExpiryClock } from "../../../lib/expiry-clock.ts";
import type { Abortable, NodeId } from "../../../lib/index.ts";
import type { FillVolume } from "../../volumes/io/fill-directory.ts";
import type { VolumeContext } from "../../volumes/io/find-volumes.ts";
import type { LocalVolumes } from "../../volumes/io/local-volumes.ts";

/** Saves and restores the merge base of a synced volume. */
type SyncStates = {
  exportState(volume: string, options: Abortable): Promise<string | undefined>;
  importState(volume: string, exported: string, options: Abortable): Promise<void>;
};

/** The dependencies of the backups feature. */
export type BackupDeps = VolumeContext & {
  readonly expiryClock: ExpiryClock;
  readonly local: LocalVolumes;
  readonly fillVolume: FillVolume;
  /** Absent on a node without a container engine. */
  readonly syncStates?: SyncStates | undefined;
  readonly readSecret: (name: string, options: Abortable) => Promise<Uint8Array>;
  /** Gets an image that no service has yet onto this node. It is pinned as in a deploy. */
  readonly fetchImage?: (
    image: string,
    options: Abortable & { readonly namespace: string } & Record<
        "policy" | "running",
        string | undefined
      >,
  ) => Promise<LocalImageInfo | undefined>;
  /** The nodes that can decrypt every secret. */
  readonly voters: () => readonly NodeId[];
};

/** The options of an operation that reports its steps. */
export type Reporting = Abortable & {
  readonly report: (step: Omit<BackupStep, "node"> & Partial<BackupStep>) => void;
};
