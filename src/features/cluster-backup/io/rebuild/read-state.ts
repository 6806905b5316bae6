// Chooses a backup of a cluster's state in a repository, and reads it.

import { buffer } from "node:stream/consumers";
import { formatIsoTime } from "../../../../lib/format-time.ts";
import { CodedError } from "../../../../lib/index.ts";
import type { Repository } from "../../../backups/io/repository.ts";
import { clusterHost, parseStateSnapshots, type StateSnapshot } from "../../snapshots.ts";
import { parseBackup, restoreError } from "../state/backup-format.ts";
import type { BackupContext } from "../state/context.ts";

type Selection = {
  /** The name of a cluster, or the start of its id. */
  readonly cluster?: string | undefined;
  readonly untilMs?: number | undefined;
  readonly id?: string | undefined;
};

export type SavedState = Awaited<ReturnType<typeof readState>>;

/** Reads the newest complete backup that matches. */
export async function readState(
  { note, signal }: Omit<BackupContext, "client">,
  repository: Repository,
  { cluster, untilMs = Infinity, id }: Selection,
) {
  const { address } = repository;
  await repository.open({ signal });
  const all = parseStateSnapshots(await repository.snapshots({ host: clusterHost }, { signal }));
  const series = selectCluster(all, { address, cluster });
  // Times are displayed, and typed, in whole seconds.
  const matching = series.filter(
    (each) => each.atMs - (each.atMs % 1_000) <= untilMs && each.id === (id ?? each.id),
  );
  for (const snapshot of matching.toReversed()) {
    const name = `backup ${snapshot.id} of ${formatIsoTime(snapshot.atMs)}`;
    const bytes = await repository.read(snapshot.id, buffer, { signal });
    if (bytes.length < snapshot.bytes) {
      note(`warning: ${name} is skipped, because its upload was interrupted\n`);
      continue;
    }
    const { offSite, ...content } = parseBackup(bytes, name);
    if (offSite === undefined) throw restoreError(name, "it lacks the key of its secrets");
    return {
      ...offSite,
      seed: Buffer.from(offSite.seed, "base64url"),
      snapshot,
      content,
      repository,
    };
  }
  const oldest = formatIsoTime(series[0]?.atMs ?? 0);
  throw new CodedError(
    "not_found",
    id === undefined
      ? `${address} has no complete backup of the cluster at that time. Its backups begin at ${oldest}: choose a later time.`
      : `${address} lacks backup ${id}, with which this cluster's restore began. Restore into a new cluster.`,
  );
}

/** Never guesses, because the newest backup may be that of a rehearsal. */
function selectCluster(
  all: readonly StateSnapshot[],
  { address, cluster }: Selection & { readonly address: string },
) {
  if (all.length === 0)
    throw new CodedError(
      "not_found",
      `${address} has no backup of a cluster's state. Check the address. If it has only volumes, deploy their projects and restore each: skein volume restore --help`,
    );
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
