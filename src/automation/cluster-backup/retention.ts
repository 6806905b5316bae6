// Decides which backups of the cluster's state expire.

import { clusterHost, parseStateSnapshots } from "../../features/backups/cluster-snapshots.ts";
import type { RepositorySnapshot } from "../../features/backups/repository-snapshot.ts";
import {
  expiredSnapshots,
  limitDeletions,
  planExpiry,
  type Retention,
  type SeriesRetention,
  selectPreceding,
  selectThinned,
} from "../../features/backups/retention.ts";
import { parseVolumeBackups } from "../../features/backups/volume-snapshot.ts";

/**
 * The ids that one cluster no longer needs, states first. An old state keeps the backups of the
 * volumes at its time, and the reverse, so that a rebuild finds both.
 */
export function expiredClusterSnapshots(
  snapshots: readonly RepositorySnapshot[],
  { cluster, sinceMs, thinning }: Retention & { readonly cluster: string },
  volumes: readonly SeriesRetention[],
): readonly string[] {
  const own = snapshots.filter(
    ({ host, tags }) => host === clusterHost && tags["cluster"] === cluster,
  );
  const states = parseStateSnapshots(own);
  const periodic = selectThinned(states, thinning);
  const data = planExpiry(parseVolumeBackups(snapshots), volumes, periodic);
  const kept = new Set([...periodic, ...selectPreceding(states, data.spared)]);
  const old = expiredSnapshots(states, sinceMs).filter((state) => !kept.has(state));
  const expired = new Set(limitDeletions(old, states.length));
  const used = new Set(
    states.flatMap((each) => (expired.has(each) ? [] : [...each.attachments.values()])),
  );
  const unused = own.filter(
    (each) => each.tags["kind"] === "attachment" && each.atMs < sinceMs && !used.has(each),
  );
  return [...expired, ...unused, ...data.expired].map(({ id }) => id);
}
