import type { FileSyncView } from "../../../../api/contract/index.ts";
import { counted } from "../../../../lib/index.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { runsPerNode } from "../../../../model/spec/index.ts";
import { below } from "../../index.ts";
import type { Shipment } from "./shipments.ts";

const maxNamed = 3;

/**
 * Formats the file sync plan that `skein up` prints: one line per path, with its content and
 * destination.
 */
export function describeShipments(
  all: readonly Shipment[],
  changed: readonly Shipment[],
  known: FileSyncView,
): readonly string[] {
  return [...Map.groupBy(all, ({ place }) => place.path)].flatMap(([path, alike]) => {
    const [first] = alike;
    if (first === undefined) return [];
    const isKnown = known.mounts.some(({ mount }) => mount.delivery?.path === path);
    const isChanged = alike.some((each) => changed.includes(each));
    const news =
      isKnown && first.place.kind !== "missing" ? `, ${isChanged ? "changed" : "unchanged"}` : "";
    // An empty read-only mount is useless, so the path is probably mistyped.
    const isEmpty = first.place.kind === "missing" && first.load && first.mount.kind !== "volume";
    return `${isEmpty ? "warning" : "files"}: ${path} (${contentOf(first)}${news}): ${fateOf(first, alike, known)}${leftOutOf(first)}`;
  });
}

function contentOf({ place, load }: Shipment): string {
  if (place.kind === "missing") return "not found locally";
  if (load === undefined) return "empty or only placeholders locally, so the synced files are kept";
  const files = load.entries.filter(({ kind }) => kind !== "directory");
  const size = formatBytes(files.reduce((sum, each) => sum + each.size, 0));
  return place.kind === "file" ? size : `${counted(files.length, "file")}, ${size}`;
}

function fateOf(
  first: Shipment,
  alike: readonly Shipment[],
  { volumes, mounts }: FileSyncView,
): string {
  const { kind, source, delivery } = first.mount;
  if (kind !== "volume") {
    if (first.place.kind !== "missing") return "a read-only copy on each node that needs it";
    return first.load === undefined
      ? "the previously synced files are kept"
      : "an empty read-only directory";
  }
  const volume = `${delivery.within === undefined ? "" : "in "}volume ${source}`;
  const isSeveral = alike.some(
    ({ spec: { mode, autoscale } }) =>
      runsPerNode(mode) || (mode.kind === "replicated" && (autoscale?.max ?? mode.replicas) > 1),
  );
  const apart = isSeveral ? "; each node has its own copy" : "";
  const nodes = volumes.find(({ name }) => name === source)?.nodes;
  if (nodes !== undefined) return `${volume}, whose data is on ${nodes.join(", ")}${apart}`;
  const start = delivery.pieces.length === 0 ? "empty" : "with this content";
  const when = delivery.isRoaming ? " after the first write" : "";
  const starts = mounts.some(({ mount }) => mount.source === source) ? "" : `starts ${start} and `;
  return `${volume}, which ${starts}stays on its node${when}${apart}`;
}

function leftOutOf({ place, load }: Shipment): string {
  const paths = load?.leftOut.map((path) => below(place.path, path)) ?? [];
  const more = paths.length > maxNamed ? ` and ${paths.length - maxNamed} more` : "";
  return paths.length === 0 ? "" : `; skipping ${paths.slice(0, maxNamed).join(", ")}${more}`;
}
