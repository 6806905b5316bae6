// The record of a release: one change to the services of a namespace, which succeeds or is taken
// back as a whole. See docs/design/scheduling.md#releases. Field names are part of the snapshot format.

import type {
  ReleaseException,
  releaseCauses,
  releaseOutcomes,
} from "../../reasons/release-codes.ts";
import type { Actor } from "../audit-record.ts";

/** The services of a release that wait for one of its migrations without `depends_on`. */
export type MigrationScope = {
  /** The names and pins of the images that it is for. */
  readonly images: readonly string[];
  /** The services with such an image that it needs, and so must not hold back. */
  readonly except: readonly string[];
};

/** A service that a release has changed. */
export type ReleaseMember = {
  readonly name: string;
  readonly revision: number;
  /** The revision to go back to. Absent if it is new, and equal to `revision` if no container changes. */
  readonly previous?: number;
  /** When it left `previous`, by the proposer's wall clock. That may have been in a superseded release. */
  readonly sinceMs: number;
  /** All its tasks have served for the monitor period, or its run has succeeded. */
  readonly isDone?: true;
  /** The release has stopped it, because the side to which it went back lacks this service. */
  readonly isStopped?: true;
  readonly exception?: ReleaseException;
  readonly precedes?: MigrationScope;
};

export type Release = {
  /** Increments per namespace. */
  readonly number: number;
  /** Raft log index. */
  readonly index: number;
  /** The proposer's wall-clock time. */
  readonly atMs: number;
  readonly cause: (typeof releaseCauses)[number];
  /** The release that a rollback restored. */
  readonly source?: number;
  /** The namespace that a promotion came from. */
  readonly promotedFrom?: string;
  readonly by?: Actor;
  readonly commit?: string;
  /** Sorted by name. A service that is removed later loses its entry, as it loses its revisions. */
  readonly members: readonly ReleaseMember[];
  /** The first few services that it removed. They do not come back. */
  readonly removed?: readonly string[];
  /** The runs of migrations that were active when it began. */
  readonly awaits?: readonly { readonly job: string; readonly run: number }[];
  readonly outcome: (typeof releaseOutcomes)[number];
  /** The member that failed. */
  readonly failedService?: string;
  readonly endedAtMs?: number;
};

/** By namespace, oldest first. */
export type Releases = ReadonlyMap<string, readonly Release[]>;
