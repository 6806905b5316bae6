// Names a part of a service spec that an earlier release cannot read.

import { formatPart, pathEndsWith, type UnknownPart } from "../../../lib/outline.ts";

/** Names as users know them, by the ends of the paths that `formatPart` gives. */
export type PartNames = Readonly<Record<string, readonly string[]>>;

/** Only for messages: a setting without a name is refused all the same, under its path. */
const settingNames: PartNames = {
  "The host name of an HTTP health check": ["test.host"],
  "A `network_mode` of `host` or `none`": ["networkMode"],
  "`volumes_from` outside a pod": ["volumeSources"],
  "A volume with `x-copies`, `x-snapshots` or `x-backup`": ["replication", "backup"],
  "`x-behavior: compose`": ["onlyReportsHealth"],
  "An image for certain platforms": ["platformImages"],
  "`access_log`": ["logsAccess"],
  "`x-balance.locality`": ["balance.locality"],
  "`x-copies.size`": ["replication.sizeBytes", "policy.sizeBytes"],
  "A backup setting without a repository": ["coverage"],
  "A command before each backup": ["backup.before", "coverage.before"],
  "Accepting live backups of a database": ["acceptsLive"],
  "Thinning out backups": ["thinning"],
  "An address allow-list or forward authentication": ["options.allow", "options.forwardAuth"],
  "Counting ephemeral storage and huge pages": ["countedResources"],
  "A probe that follows redirects": ["lifecycle.followsRedirects"],
  "The path or policy of a termination message": ["lifecycle.terminationLog"],
  "`pre_start` or `x-pre_deploy`": ["hook"],
};

export function findPartName(part: UnknownPart, names = settingNames): string | undefined {
  return Object.keys(names).find((name) => names[name]?.some((end) => pathEndsWith(part, end)));
}

/** Names a part of a service's spec, as the subject of a sentence. */
export function nameSetting(service: string, { path }: UnknownPart): string {
  const setting = formatPart({ path }).replace(/^template\./, "");
  return `The setting \`${setting}\` of ${service}`;
}
