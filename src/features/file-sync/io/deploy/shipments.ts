// Plans the file sync of a deploy: which local files are uploaded, and how each is mounted.

import { DeployError } from "../../../../api/client/deploy-context.ts";
import type { FileSyncView } from "../../../../api/contract/index.ts";
import { messageOf } from "../../../../lib/index.ts";
import {
  containersOf,
  isLocalMount,
  type Manifest,
  type MountSpec,
  mountsOf,
  runsPerNode,
  type ServiceSpec,
} from "../../../../model/spec/index.ts";
import { withMounts } from "../../../../model/spec/pod.ts";
import {
  hasOnlyPlaceholders,
  isDatabaseFile,
  Layout,
  mountPointsOf,
  type Place,
  placeIn,
  sharersOf,
  type Use,
} from "../../index.ts";
import { volumeNameOf } from "../digest.ts";
import { findPlace, type LocalFiles, listLocalFiles, type Origin } from "../local-files.ts";
import { type LoadedPiece, makeParcel } from "../parcel.ts";

type Delivery = NonNullable<MountSpec["delivery"]>;
type Load = LocalFiles & { readonly pieces: readonly LoadedPiece[] };

/** One synced mount of one container. */
export type Shipment = {
  readonly spec: ServiceSpec;
  readonly container: string;
  readonly place: Place;
  readonly mount: MountSpec & { readonly source: string; readonly delivery: Delivery };
  /** The files to upload. Undefined if there are none. */
  readonly load: Load | undefined;
};

type Project = Pick<Manifest, "namespace" | "services">;

/** Reads all local paths that the services mount, and decides how each is stored. */
export function shipmentsOf(
  project: Project,
  origin: Origin,
  known: FileSyncView,
): readonly Shipment[] {
  const { namespace, services } = project;
  const others = known.mounts.filter(
    ({ service }) => !services.some(({ name }) => name === service),
  );
  const layout = layoutOf(project, origin, { ...known, others });
  const uses = services.flatMap((spec) =>
    containersOf(spec.template).flatMap(({ name, template }) =>
      layout.usesOf(template).map((use) => ({ ...use, spec, container: name })),
    ),
  );
  const loads = new Map<string, Load>();
  return uses.map((use): Shipment => {
    const { spec, container, place, root } = use;
    const source = root === undefined ? place.path : volumeNameOf(namespace, root.path);
    const shipment = (delivery: Delivery, load?: Load) => ({
      spec,
      container,
      place,
      load,
      mount: mountOf(use, source, delivery),
    });
    const earlier = standingDelivery(use, source, known);
    if (earlier !== undefined && (root ?? place).kind === "missing") return shipment(earlier);
    const within = root === undefined ? "" : placeIn(root, place);
    const where = { path: place.path, ...(within !== "" && { within }) };
    if (place.kind === "missing" && root !== undefined) return shipment({ ...where, pieces: [] });
    const sharers = sharersOf(use, uses);
    const mountPoints = mountPointsOf(use, sharers);
    const load = loads.getOrInsertComputed(JSON.stringify([place.real, mountPoints]), () =>
      explained(`${place.path} of ${spec.name}`, () => {
        const files = listLocalFiles(place, { mountPoints, project: origin.project });
        return { ...files, pieces: makeParcel(place.real, files.entries) };
      }),
    );
    if (earlier !== undefined && root !== undefined && isFreshClone(load, earlier))
      return shipment(earlier);
    const isFile = (root ?? place).kind === "file";
    const isShared =
      sharers.some((each) => each.spec !== spec) ||
      others.some(({ mount }) => mount.source === source);
    // Services that share a directory, or read another's file, must be on one node before the first
    // write.
    const isTied = isShared && (!isFile || sharers.some(({ readOnly }) => readOnly));
    const isRoaming = root !== undefined && !isTied && mayBeSettings(place, load);
    const pieces = load.pieces.map(({ digest, size }) => ({ digest, size }));
    return shipment(
      { ...where, pieces, ...(isFile && { isFile }), ...(isRoaming && { isRoaming }) },
      load,
    );
  });
}

/** Returns the spec with its local mounts replaced by synced mounts. */
export function withShipments(spec: ServiceSpec, all: readonly Shipment[]): ServiceSpec {
  return withMounts(spec, (mounts, name) => {
    const own = all.filter((each) => each.spec === spec && each.container === name);
    return [...mounts.filter((each) => !isLocalMount(each)), ...own.map(({ mount }) => mount)].sort(
      (left, right) => (left.target < right.target ? -1 : 1),
    );
  });
}

/** `others` are the mounts of the namespace's services that are not part of this deploy. */
function layoutOf(
  { namespace, services }: Project,
  origin: Origin,
  known: FileSyncView & { readonly others: FileSyncView["mounts"] },
): Layout {
  const own = services.flatMap(({ template }) => mountsOf(template)).filter(isLocalMount);
  const writable = [...own, ...known.others.map(({ mount }) => mount)]
    .filter(({ readOnly }) => !readOnly)
    .map(({ delivery, source = "" }) => delivery?.path ?? source);
  // The volumes of a global service have no recorded locations that would show that they hold data.
  const isSettings = ({ service, mount }: FileSyncView["mounts"][number]) =>
    mount.delivery?.isRoaming &&
    !writable.includes(mount.delivery.path) &&
    services.some(({ name, mode }) => name === service && !runsPerNode(mode));
  const volumes = new Set([
    ...known.volumes.map(({ name }) => name),
    ...known.mounts.filter((each) => !isSettings(each)).map(({ mount }) => mount.source),
  ]);
  const places = new Map<string, Place>();
  return new Layout({
    placeOf: (path) =>
      places.getOrInsertComputed(path, () => explained(path, () => findPlace(path, origin))),
    writable,
    hasVolume: (path) => volumes.has(volumeNameOf(namespace, path)),
  });
}

/**
 * Returns the deployed sync of a path. It is reused if this checkout lacks the path, as when Git
 * ignores it.
 */
function standingDelivery(
  { place, spec }: Use & Pick<Shipment, "spec">,
  source: string,
  { mounts }: FileSyncView,
): Delivery | undefined {
  const alike = mounts.filter(
    ({ mount }) => mount.source === source && mount.delivery?.path === place.path,
  );
  const { kind, delivery } =
    (alike.find(({ service }) => service === spec.name) ?? alike[0])?.mount ?? {};
  // An empty read-only directory consists only of its mount points, which may have changed.
  return kind === "bind" && delivery?.pieces.length === 1 && !delivery.isFile
    ? undefined
    : delivery;
}

/** Whether a folder has only placeholders, where an earlier sync had other content. */
function isFreshClone({ entries, pieces }: Load, earlier: Delivery): boolean {
  const [_listing, ...packs] = earlier.pieces;
  return (
    hasOnlyPlaceholders(entries) &&
    packs.some(({ digest }) => !pieces.some((piece) => piece.digest === digest))
  );
}

function mountOf(
  { root, target, readOnly, isImplied }: Use,
  source: string,
  { isImplied: _earlier, ...delivery }: Delivery,
): Shipment["mount"] {
  const kind = root === undefined ? "bind" : "volume";
  return {
    kind,
    source,
    target,
    readOnly,
    delivery: { ...delivery, ...(isImplied && { isImplied }) },
  };
}

/**
 * Whether a path may hold configuration. One that is empty apart from Git placeholders is meant for
 * data.
 */
function mayBeSettings(place: Place, { entries }: LocalFiles): boolean {
  return (
    entries.some(({ path, size }) => size > 0 && !/(?:^|\/)\.git\w+$/.test(path)) &&
    !entries.some(({ path }) => isDatabaseFile(path || place.path))
  );
}

function explained<T>(what: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw new DeployError("usage", `Cannot sync ${what}: ${messageOf(cause)}`, { cause });
  }
}
