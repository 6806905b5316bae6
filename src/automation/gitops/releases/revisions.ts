// The revisions of Helm releases. Helm keeps each in a Secret, whose labels need no decryption.

import type { SourceAuthority } from "../../../model/state/authority.ts";
import { findAutomation } from "../../../model/state/automation/records.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import {
  objectsOfKind,
  type StoredObject,
  type StoredObjects,
} from "../../../model/state/objects/stored-object.ts";

export type ReleaseName = { readonly namespace: string; readonly release: string };
export type RevisionName = ReleaseName & { readonly number: number };

export type Revision = RevisionName & {
  /** Helm's, such as `deployed`, `failed` or `pending-upgrade`. */
  readonly status: string;
  readonly createdAtMs: number;
  /** The log index of its last change. */
  readonly version: number;
  /** The sync that made it. Absent if a user's Helm did. */
  readonly origin: Origin | undefined;
  /** It ended through no fault of the chart, so a sync may continue it. */
  readonly isInterrupted: boolean;
  /** Of the manifest. Whoever deploys to the namespace can edit it, with fewer rights than the source. */
  readonly signature: string | undefined;
};

type Origin = Pick<SourceAuthority, "name" | "generation" | "term"> & {
  /** The digest of the chart and its values. */
  readonly inputs: string;
};

export const revisionLabels = {
  source: "skein.internal/source",
  generation: "skein.internal/generation",
  term: "skein.internal/term",
  inputs: "skein.internal/inputs",
  /** Helm copies labels to later revisions. They hold only for the one with this number. */
  number: "skein.internal/revision",
  signature: "skein.internal/signature",
  interrupted: "skein.internal/interrupted",
};

export const secretPrefix = "sh.helm.release.v1.";

const maxReleaseNameLength = 53;
const revisionCache = new WeakMap<StoredObjects, readonly Revision[]>();

export function defaultReleaseName(source: string): string {
  return source.replaceAll("_", "-").slice(0, maxReleaseNameLength).replace(/-+$/, "");
}

export function secretNameOf({ release, number }: RevisionName): string {
  return `${secretPrefix}${release}.v${number}`;
}

export function labelRevision(number: number, origin: Origin): Record<string, string> {
  return {
    // A source's name may end in a character with which a label must not.
    [revisionLabels.source]: origin.name.replace(/[-_]$/, "$&.0"),
    [revisionLabels.generation]: `${origin.generation}`,
    [revisionLabels.term]: `${origin.term}`,
    [revisionLabels.inputs]: origin.inputs,
    [revisionLabels.number]: `${number}`,
    [revisionLabels.interrupted]: "false",
  };
}

/** Of all releases, lowest number first. */
export function listRevisions(state: ClusterState): readonly Revision[] {
  return revisionCache.getOrInsertComputed(objectsOfKind(state, "Secret"), (secrets) =>
    [...secrets.values()]
      .filter(({ name, labels }) => name.startsWith(secretPrefix) && labels["owner"] === "helm")
      .map(toRevision)
      .sort((a, b) => a.number - b.number),
  );
}

export function historyOf(state: ClusterState, name: ReleaseName): readonly Revision[] {
  return listRevisions(state).filter(
    ({ namespace, release }) => namespace === name.namespace && release === name.release,
  );
}

export function isPending({ status }: Revision): boolean {
  return status.startsWith("pending-") || status === "uninstalling";
}

/** Whether a sync has begun it and recorded no result. Only a user uninstalls. */
export function isPendingSync({ status, origin }: Revision): boolean {
  return origin !== undefined && status.startsWith("pending-");
}

/** The pending revisions whose sync is fenced, and so can never finish them. */
export function listAbandoned(state: ClusterState, term: number): readonly Revision[] {
  return listRevisions(state)
    .filter(isPendingSync)
    .filter(
      ({ origin }) =>
        origin?.term !== term ||
        origin.generation !== findAutomation(state, "source", origin.name)?.generation,
    );
}

function toRevision({ namespace, labels, createdAtMs, version }: StoredObject): Revision {
  const isOfSource = labels[revisionLabels.number] === labels["version"];
  const origin = {
    name: labels[revisionLabels.source]?.replace(/\.0$/, "") ?? "",
    generation: Number(labels[revisionLabels.generation]),
    term: Number(labels[revisionLabels.term]),
    inputs: labels[revisionLabels.inputs] ?? "",
  };
  return {
    namespace,
    release: labels["name"] ?? "",
    number: Number(labels["version"]),
    status: labels["status"] ?? "",
    createdAtMs,
    version,
    signature: labels[revisionLabels.signature],
    origin: isOfSource ? origin : undefined,
    isInterrupted: labels["status"] === "failed" && labels[revisionLabels.interrupted] === "true",
  };
}
