// Chooses a backup of a cluster's state in a repository, and reads it.

import { buffer } from "node:stream/consumers";
import { z } from "zod";
import {
  parseStateSnapshots,
  type SavedNamespaces,
  type StateSnapshot,
} from "../../../features/backups/cluster-snapshots.ts";
import type { Repository } from "../../../features/backups/io/repository.ts";
import { orderUnnumberedStates } from "../../../features/backups/legacy-unnumbered.ts";
import { type Position, selectUntil } from "../../../features/backups/order.ts";
import { describeUnreadable } from "../../../features/backups/repository-snapshot.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { type Abortable, CodedError } from "../../../lib/index.ts";
import { parseBackup, restoreError } from "../backup-format.ts";
import type { BackupContext } from "../context.ts";
import { listSavedNamespaces } from "../select-namespace.ts";

type Context = Omit<BackupContext, "client">;

export type Selection = {
  /** The name of a cluster, or the start of its id. */
  readonly cluster?: string | undefined;
  /** The id of the cluster to take without `cluster`, if the repository has it. */
  readonly defaultCluster?: string | undefined;
  readonly untilMs?: number | undefined;
  readonly id?: string | undefined;
  readonly namespace?: string | undefined;
};

export type StateDocument = NonNullable<Awaited<ReturnType<typeof readDocument>>>;
export type SavedState = Awaited<ReturnType<typeof readState>>;

/** Reads the newest complete backup that matches. `series` has all of its cluster, in order. */
export async function readState(context: Context, repository: Repository, selection: Selection) {
  const { signal } = context;
  const { untilMs, id, namespace } = selection;
  const { address } = repository;
  const listing = await repository.openAndList({ signal });
  const all = parseStateSnapshots(listing.snapshots);
  if (all.length === 0 && listing.unreadable.length > 0)
    throw new CodedError("failed", describeUnreadable(address, listing.unreadable));
  const series = await orderStates(
    context,
    repository,
    selectCluster(all, { ...selection, address }),
  );
  const matching =
    id === undefined ? selectUntil(series, untilMs) : series.filter((each) => each.id === id);
  const read = (snapshot: StateSnapshot) => readDocument(context, repository, snapshot);
  const document = await findNewest(matching, namespace, read);
  if (document) return { ...document, repository, listing, series, read };
  throw new CodedError("not_found", `${address} ${explainNoMatch(series, selection)}`);
}

/**
 * A namespace is deleted in steps, and its data may stay, so the last state that mentions it may
 * have only its remains. Such a state counts only if none has its workloads.
 */
async function findNewest(
  snapshots: readonly StateSnapshot[],
  namespace: string | undefined,
  read: (snapshot: StateSnapshot) => Promise<StateDocument | undefined>,
) {
  let remains: StateDocument | undefined;
  const isUseful = ({ active, idle }: SavedNamespaces) =>
    namespace === undefined || active.includes(namespace) || (!remains && idle.includes(namespace));
  for (const snapshot of snapshots.toReversed()) {
    if (snapshot.namespaces && !isUseful(snapshot.namespaces)) continue;
    const document = await read(snapshot);
    if (document === undefined) continue;
    const { active, idle } = listSavedNamespaces(document.content);
    if (namespace === undefined || active.includes(namespace)) return document;
    if (idle.includes(namespace)) remains ??= document;
  }
  return remains;
}

/** Completes the order of one cluster's states. For those of 0.3 and 0.4, it has to read a few. */
export function orderStates<State extends Position & { readonly id: string }>(
  options: Abortable,
  repository: Repository,
  states: readonly State[],
): Promise<readonly State[]> {
  return orderUnnumberedStates(states, ({ id }) => readLogIndex(repository, id, options));
}

/** An earlier state that is damaged must not prevent the restore of another. */
async function readLogIndex(repository: Repository, id: string, { signal }: Abortable) {
  try {
    const bytes = await repository.read(id, buffer, { signal });
    return z.object({ index: z.int() }).parse(JSON.parse(bytes.toString())).index;
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** Returns undefined for the remainder of an upload, which the cluster never counted as a backup. */
async function readDocument(
  { note, signal }: Context,
  repository: Repository,
  snapshot: StateSnapshot,
) {
  const name = `backup ${snapshot.id} of ${formatIsoTime(snapshot.atMs)}`;
  const bytes = await repository.read(snapshot.id, buffer, { signal });
  if (bytes.length < snapshot.bytes) {
    note(`warning: ${name} is skipped, because its upload was interrupted\n`);
    return undefined;
  }
  const { offSite, ...content } = parseBackup(bytes, name);
  if (offSite === undefined) throw restoreError(name, "it lacks the key of its secrets");
  return { ...offSite, seed: Buffer.from(offSite.seed, "base64url"), snapshot, content };
}

function explainNoMatch([oldest]: readonly StateSnapshot[], { id, namespace, untilMs }: Selection) {
  if (id !== undefined)
    return `lacks backup ${id}, with which this cluster's restore began. Restore into a new cluster.`;
  if (namespace === undefined)
    return `has no complete backup of the cluster at that time. Its backups begin at ${formatIsoTime(oldest?.atMs ?? 0)}: choose a later time.`;
  const until = untilMs === undefined ? "" : ` until ${formatIsoTime(untilMs)}`;
  return `has no backup of namespace ${namespace} from cluster ${oldest?.cluster}${until}. To see what it has, replace -n with --list.`;
}

/** Never guesses, because the newest backup may be that of a rehearsal. */
function selectCluster(
  all: readonly StateSnapshot[],
  { address, cluster, defaultCluster }: Selection & { readonly address: string },
) {
  if (all.length === 0)
    throw new CodedError(
      "not_found",
      `${address} has no backup of a cluster's state. Check the address. If it has only volumes, deploy their projects and restore each: skein volume restore --help`,
    );
  const own = all.filter((each) => each.cluster === defaultCluster);
  if (cluster === undefined && own.length > 0) return own;
  const newest = [...new Map(all.map((each) => [each.cluster, each])).values()];
  const [match, other] = newest.filter(
    (each) => each.name === cluster || each.cluster.startsWith(cluster ?? ""),
  );
  if (match && !other) return all.filter((each) => each.cluster === match.cluster);
  const lines = newest.map(
    (each) => `\n  ${each.cluster} (${each.name}), last backup ${formatIsoTime(each.atMs)}`,
  );
  const problem = match ? "has backups of several clusters" : `has no backup of cluster ${cluster}`;
  throw new CodedError(
    "usage",
    `${address} ${problem}. Choose one with --cluster ID:${lines.join("")}`,
  );
}
