// Renders the settings that protect a volume as Compose keys.

import { bytesLiteral, durationLiteral } from "../../../lib/units.ts";
import { keepLiteral } from "../storage/backup-keep.ts";
import {
  defaultBackup,
  defaultMaxLossMs,
  defaultReplication,
} from "../storage/protection-defaults.ts";
import type { CoverageSpec, Protection } from "../storage/protection-spec.ts";

function renderProtection({ replication, backup }: Protection) {
  const copies = replication?.copies;
  return {
    "x-copies": copies && {
      count: copies.count,
      every: durationLiteral(copies.intervalMs),
      failover: copies.failover,
      max_loss: durationLiteral(copies.maxLossMs),
      size: replication.sizeBytes && bytesLiteral(replication.sizeBytes),
    },
    "x-snapshots": replication?.snapshots,
    "x-backup": backup && {
      to: backup.repository,
      secret: backup.secret,
      cron: backup.cron,
      timezone: backup.timezone,
      keep: keepLiteral(backup),
      ...renderReading(backup),
    },
  };
}

/** The keys that say how the files are read, with or without a repository of the volume's own. */
function renderReading({ stops, before, acceptsLive }: CoverageSpec) {
  return {
    ...(stops && { stop: stops }),
    ...(before && { before: before.command }),
    ...(before?.dump && { dump: before.dump }),
    ...(before?.container && { service: before.container }),
    ...(before?.timeoutMs && { timeout: durationLiteral(before.timeoutMs) }),
    ...(acceptsLive && { live: acceptsLive }),
  };
}

/** These have no defaults of their own, but those of the cluster's backup. */
function renderCoverage({ coverage = {} }: Protection): Record<string, string | string[] | true> {
  const { cron, timezone } = coverage;
  return { ...(cron && { cron }), ...(timezone && { timezone }), ...renderReading(coverage) };
}

/** The keys that differ from their defaults. */
export function renderChangedProtection(protection: Protection) {
  const { intervalMs = 0 } = protection.replication?.copies ?? {};
  const all = renderProtection(protection);
  const defaults = renderProtection({
    replication: {
      ...defaultReplication,
      copies: { ...defaultReplication.copies, maxLossMs: defaultMaxLossMs(intervalMs) },
    },
    backup: { ...defaultBackup, repository: "", secret: "" },
  });
  const changed = (key: keyof typeof all) => {
    const known = new Map(Object.entries(defaults[key] ?? {}));
    const entries = Object.entries(all[key] ?? {});
    return Object.fromEntries(entries.filter(([name, value]) => value !== known.get(name)));
  };
  return {
    copies: changed("x-copies"),
    snapshots: changed("x-snapshots"),
    backup: protection.backup ? changed("x-backup") : renderCoverage(protection),
  };
}
