import type { FileSyncView } from "../../../api/contract/index.ts";
import { joinSubpath } from "../../../features/file-sync/index.ts";
import { pluralize } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import { runsPerNode } from "../../../model/spec/index.ts";
import type { SyncMount } from "./sync-plan.ts";

const maxListedPaths = 3;

/**
 * Formats the file sync plan that `skein up` prints: one line per path, with its content and
 * destination.
 */
export function formatSyncPlan(
  all: readonly SyncMount[],
  changed: readonly SyncMount[],
  known: FileSyncView,
): readonly string[] {
  return [...Map.groupBy(all, ({ local }) => local.path)].flatMap(([path, group]) => {
    const [first] = group;
    if (first === undefined) return [];
    const isKnown = known.mounts.some(({ mount }) => mount.delivery?.path === path);
    const isChanged = group.some((each) => changed.includes(each));
    const changeNote =
      isKnown && first.local.kind !== "missing" ? `, ${isChanged ? "changed" : "unchanged"}` : "";
    // An empty read-only mount is useless, so the path is probably mistyped.
    const isEmpty = first.local.kind === "missing" && first.mount.kind !== "volume";
    return `${isEmpty ? "warning" : "files"}: ${path} (${describeContent(first)}${changeNote}): ${describeDestination(first, group, known)}${describeSkipped(first)}`;
  });
}

function describeContent({ local, bundle }: SyncMount): string {
  if (local.kind === "missing") return "not found locally";
  if (bundle === undefined)
    return "empty or only placeholders locally, so the synced files are kept";
  const files = bundle.entries.filter(({ kind }) => kind !== "directory");
  const size = formatBytes(files.reduce((sum, each) => sum + each.size, 0));
  return local.kind === "file" ? size : `${pluralize(files.length, "file")}, ${size}`;
}

function describeDestination(
  first: SyncMount,
  group: readonly SyncMount[],
  { volumes, mounts }: FileSyncView,
): string {
  const { kind, source, delivery } = first.mount;
  if (kind !== "volume") {
    if (first.local.kind === "missing") return "an empty read-only directory";
    return "a read-only copy on each node that needs it";
  }
  const volume = `${delivery.within === undefined ? "" : "in "}volume ${source}`;
  const isMultiNode = group.some(({ spec }) => runsPerNode(spec.mode));
  const perNodeNote = isMultiNode ? "; each node has its own copy" : "";
  const nodes = volumes.find(({ name }) => name === source)?.nodes;
  if (nodes !== undefined) return `${volume}, whose data is on ${nodes.join(", ")}${perNodeNote}`;
  const start = delivery.pieces.length === 0 ? "empty" : "with this content";
  const when = delivery.isRoaming ? " after the first write" : "";
  const starts = mounts.some(({ mount }) => mount.source === source) ? "" : `starts ${start} and `;
  return `${volume}, which ${starts}stays on its node${when}${perNodeNote}`;
}

function describeSkipped({ local, bundle }: SyncMount): string {
  const paths = bundle?.skipped.map((path) => joinSubpath(local.path, path)) ?? [];
  const more = paths.length > maxListedPaths ? ` and ${paths.length - maxListedPaths} more` : "";
  return paths.length === 0 ? "" : `; skipping ${paths.slice(0, maxListedPaths).join(", ")}${more}`;
}
