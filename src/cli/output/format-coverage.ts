// Formats what a rebuild would bring back of the cluster's data.

import type { CoverageRow } from "../../api/contract/cluster/cluster-backup.ts";
import { escapeControls } from "../../lib/escape-controls.ts";
import { formatBytesCompact, formatDurationCompact } from "../../lib/units.ts";
import { formatList } from "../../ui/model/formats.ts";
import { formatTable } from "./table.ts";

const headings = ["DATA", "NAMESPACE", "NODE", "STATE", "LAST BACKUP", "SIZE", "NOTE"];
const maxRemedies = 10;
const maxNames = 3;

export function formatCoverage(rows: readonly CoverageRow[], nowMs: number): string {
  if (rows.length === 0) return "";
  const cells = rows.map(({ volume, kind, namespace, node, state, lastBackup, note }) => [
    kind === "image" ? `${volume} (anonymous)` : volume,
    namespace ?? "-",
    node ?? "-",
    state.replace("_", " "),
    lastBackup ? `${formatDurationCompact(nowMs - lastBackup.atMs)} ago` : "none",
    lastBackup ? formatBytesCompact(lastBackup.bytes) : "-",
    note ?? "",
  ]);
  return `\n${formatTable(headings, cells)}${formatRemedies(rows)}`;
}

function lacksBackup({ state }: CoverageRow): boolean {
  return state === "uncovered" || state === "unsafe";
}

/** Data without a backup comes first. */
function formatRemedies(rows: readonly CoverageRow[]): string {
  const affected = rows
    .filter(({ remedy }) => remedy)
    .sort((a, b) => Number(lacksBackup(b)) - Number(lacksBackup(a)));
  const lines = [...Map.groupBy(affected, ({ remedy }) => remedy)].map(([remedy, group]) => {
    const names = [...new Set(group.map(({ volume }) => volume))];
    return `${escapeControls(`${formatList(names, maxNames)}: ${remedy}`)}\n`;
  });
  if (lines.length === 0) return "";
  const rest = lines.length > maxRemedies ? "For all remedies: skein backup --status --json\n" : "";
  return `\n${lines.slice(0, maxRemedies).join("")}${rest}`;
}
