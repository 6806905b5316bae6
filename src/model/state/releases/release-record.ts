// The record of a release: one change to the services of a namespace, which succeeds or is taken
// back as a whole. See docs/design/scheduling.md#releases. Field names are part of the snapshot format.

import type {
  ReleaseException,
  releaseCauses,
  releaseOutcomes,
} from "../../reasons/release-codes.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { Actor } from "../audit-record.ts";
import type { ReleaseData } from "../restore-points/records.ts";
import type { VersionReference } from "../secrets/stored-values.ts";

/** A spec without its template, which the service keeps under the revision's number. */
export type Settings = Omit<ServiceSpec, "template">;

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
  /** What the release gave it. Absent in the records of 0.6. */
  readonly settings?: Settings;
  /** The settings to go back to, if they differ. */
  readonly previousSettings?: Settings;
  /** When it left `previous`, by the proposer's wall clock. That may have been in a superseded release. */
  readonly sinceMs: number;
  /** All its tasks have served for the monitor period, or its run has succeeded. */
  readonly isDone?: true;
  /** The release has stopped it, because the side to which it went back lacks this service. */
  readonly isStopped?: true;
  readonly exception?: ReleaseException;
  readonly precedes?: MigrationScope;
  /** It gets a newer image or migration, and has data or uses a database. */
  readonly changesData?: true;
};

/** The entry of a service that has been removed since. */
export type FormerMember = {
  readonly name: string;
  /** The project lacked it before this release. */
  readonly isNew?: true;
  /** This release was to remove it. */
  readonly isRemoved?: true;
  /** A command such as `down` has removed it, which no rollback undoes. It has no specs. */
  readonly isDeleted?: true;
  /** Its specs before and after the release, if their templates were still retained. */
  readonly previous?: ServiceSpec;
  readonly spec?: ServiceSpec;
  /** `previous` had completed its work, and does not run again when it returns. */
  readonly hasFinished?: true;
};

/** A secret or config whose current version a release has changed. */
export type ReplacedValue = VersionReference & {
  readonly previous: number;
  /** A route of the project had `previous` as its certificate or key. */
  readonly isCertificate?: true;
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
  /** The restore that came with it. What that has replaced is the data from before this release. */
  readonly restore?: string;
  /** Absent if it takes no restore point. */
  readonly data?: ReleaseData;
  /** Sorted by name. */
  readonly members: readonly ReleaseMember[];
  /** The entries that `members` has lost, since the revisions of a service go with it. */
  readonly formerMembers?: readonly FormerMember[];
  /** Oldest first, beginning with those of the releases that it has taken over. */
  readonly values?: readonly ReplacedValue[];
  /** Only in the records of 0.6, which lack the specs: the first few services that it removed. */
  readonly removed?: readonly string[];
  /** The runs of migrations that were active when it began. */
  readonly awaits?: readonly { readonly job: string; readonly run: number }[];
  /** An earlier release has succeeded, so that a failure has a project to go back to. */
  readonly hasOldSide?: true;
  readonly outcome: (typeof releaseOutcomes)[number];
  /** The member that failed. */
  readonly failedService?: string;
  readonly endedAtMs?: number;
};

/** By namespace, oldest first. */
export type Releases = ReadonlyMap<string, readonly Release[]>;
