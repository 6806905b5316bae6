// Renders the settings that protect a volume as Compose keys.

import { durationLiteral } from "../../../lib/units.ts";
import type { Protection } from "../storage/protection-spec.ts";

const dayMs = 86_400_000;

/** Includes the defaults, so that a diff shows both values. */
export function renderProtection({ replication, backup }: Protection) {
  const copies = replication?.copies;
  return {
    "x-copies": copies && {
      count: copies.count,
      every: durationLiteral(copies.intervalMs),
      failover: copies.failover,
      max_loss: durationLiteral(copies.maxLossMs),
    },
    "x-snapshots": replication?.snapshots,
    "x-backup": backup && {
      to: backup.repository,
      secret: backup.secret,
      cron: backup.cron,
      timezone: backup.timezone,
      keep:
        backup.keepMs % dayMs === 0 ? `${backup.keepMs / dayMs}d` : durationLiteral(backup.keepMs),
      stop: backup.stops,
    },
  };
}
