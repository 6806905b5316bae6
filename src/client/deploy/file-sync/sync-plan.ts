// Plans the file sync of a deploy: which local files are uploaded, and how each is mounted.

import { DeployError } from "../../../api/client/deploy-context.ts";
import type { FileSyncView } from "../../../api/contract/index.ts";
import {
  findSharers,
  hasOnlyPlaceholders,
  isDatabaseFile,
  type LocalPathUse,
  listMountPoints,
  pathInVolume,
  type ResolvedPath,
  SyncLayout,
} from "../../../features/file-sync/index.ts";
import { syncedVolumeName } from "../../../features/file-sync/io/digest.ts";
import { messageOf } from "../../../lib/index.ts";
import {
  containersOf,
  isLocalMount,
  type Manifest,
  type MountSpec,
  mountsOf,
  runsPerNode,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import { mapMounts } from "../../../model/spec/pod.ts";
import {
  type BaseDirectories,
  type LocalFiles,
  listLocalFiles,
  resolveLocalPath,
} from "./local-files.ts";
import { type LoadedBlob, packFiles } from "./pack-files.ts";

type SyncSpec = NonNullable<MountSpec["delivery"]>;
type FileBundle = LocalFiles & { readonly blobs: readonly LoadedBlob[] };

/** One synced mount of one container. */
export type SyncMount = {
  readonly spec: ServiceSpec;
  readonly container: string;
  readonly local: ResolvedPath;
  readonly mount: MountSpec & { readonly source: string; readonly delivery: SyncSpec };
  /** The files to upload. Undefined if there are none. */
  readonly bundle: FileBundle | undefined;
};

type Project = Pick<Manifest, "namespace" | "services">;

/** Reads all local paths that the services mount, and decides how each is stored. */
export function planSyncMounts(
  project: Project,
  origin: BaseDirectories,
  known: FileSyncView,
): readonly SyncMount[] {
  const { namespace, services } = project;
  const others = known.mounts.filter(
    ({ service }) => !services.some(({ name }) => name === service),
  );
  const layout = buildLayout(project, origin, { ...known, others });
  const uses = services.flatMap((spec) =>
    containersOf(spec.template).flatMap(({ name, template }) =>
      layout.listUses(template).map((use) => ({ ...use, spec, container: name })),
    ),
  );
  const bundles = new Map<string, FileBundle>();
  return uses.map((use): SyncMount => {
    const { spec, container, local, root } = use;
    const source = root === undefined ? local.path : syncedVolumeName(namespace, root.path);
    const toSyncMount = (sync: SyncSpec, bundle?: FileBundle) => ({
      spec,
      container,
      local,
      bundle,
      mount: buildMount(use, source, sync),
    });
    const deployed = findDeployedSync(use, source, known);
    if (deployed !== undefined && root?.kind === "missing") return toSyncMount(deployed);
    const within = root === undefined ? "" : pathInVolume(root, local);
    const where = { path: local.path, ...(within !== "" && { within }) };
    if (local.kind === "missing" && root !== undefined)
      return toSyncMount({ ...where, pieces: [] });
    const sharers = findSharers(use, uses);
    const mountPoints = listMountPoints(use, sharers);
    const bundle = bundles.getOrInsertComputed(JSON.stringify([local.real, mountPoints]), () =>
      withUsageError(`${local.path} of ${spec.name}`, () => {
        const files = listLocalFiles(local, { mountPoints, project: origin.project });
        return { ...files, blobs: packFiles(local.real, files.entries) };
      }),
    );
    if (deployed !== undefined && root !== undefined && isFreshClone(bundle, deployed))
      return toSyncMount(deployed);
    const isFile = (root ?? local).kind === "file";
    const isShared =
      sharers.some((each) => each.spec !== spec) ||
      others.some(({ mount }) => mount.source === source);
    // Services that share a directory, or read another's file, must be on one node before the first
    // write.
    const isPinned = isShared && (!isFile || sharers.some(({ readOnly }) => readOnly));
    const isRoaming = root !== undefined && !isPinned && mayBeConfig(local, bundle);
    const blobs = bundle.blobs.map(({ digest, size }) => ({ digest, size }));
    return toSyncMount(
      { ...where, pieces: blobs, ...(isFile && { isFile }), ...(isRoaming && { isRoaming }) },
      bundle,
    );
  });
}

/** Returns the spec with its local mounts replaced by synced mounts. */
export function withSyncMounts(spec: ServiceSpec, all: readonly SyncMount[]): ServiceSpec {
  return mapMounts(spec, (mounts, name) => {
    const own = all.filter((each) => each.spec === spec && each.container === name);
    return [...mounts.filter((each) => !isLocalMount(each)), ...own.map(({ mount }) => mount)].sort(
      (left, right) => (left.target < right.target ? -1 : 1),
    );
  });
}

/** `others` are the mounts of the namespace's services that are not part of this deploy. */
function buildLayout(
  { namespace, services }: Project,
  origin: BaseDirectories,
  known: FileSyncView & { readonly others: FileSyncView["mounts"] },
): SyncLayout {
  const own = services.flatMap(({ template }) => mountsOf(template)).filter(isLocalMount);
  const writable = [...own, ...known.others.map(({ mount }) => mount)]
    .filter(({ readOnly }) => !readOnly)
    .map(({ delivery: sync, source = "" }) => sync?.path ?? source);
  // The volumes of a global service have no recorded locations that would show that they hold data.
  const isConfig = ({ service, mount }: FileSyncView["mounts"][number]) =>
    mount.delivery?.isRoaming &&
    !writable.includes(mount.delivery.path) &&
    services.some(({ name, mode }) => name === service && !runsPerNode(mode));
  const volumes = new Set([
    ...known.volumes.map(({ name }) => name),
    ...known.mounts.filter((each) => !isConfig(each)).map(({ mount }) => mount.source),
  ]);
  const cache = new Map<string, ResolvedPath>();
  return new SyncLayout({
    resolvePath: (path) =>
      cache.getOrInsertComputed(path, () =>
        withUsageError(path, () => resolveLocalPath(path, origin)),
      ),
    writable,
    hasVolume: (path) => volumes.has(syncedVolumeName(namespace, path)),
  });
}

/** Returns the deployed sync of a path. A volume keeps it if this checkout lacks the path. */
function findDeployedSync(
  { local, spec }: Pick<SyncMount, "local" | "spec">,
  source: string,
  { mounts }: FileSyncView,
): SyncSpec | undefined {
  const matching = mounts.filter(
    ({ mount }) => mount.source === source && mount.delivery?.path === local.path,
  );
  return (matching.find(({ service }) => service === spec.name) ?? matching[0])?.mount.delivery;
}

/** @throws DeployError if an empty directory would replace read-only files that this checkout lacks */
export function refuseMissingFiles(planned: readonly SyncMount[], known: FileSyncView): void {
  for (const each of planned) {
    const { local, mount, spec } = each;
    if (mount.kind !== "bind" || local.kind !== "missing") continue;
    const deployed = findDeployedSync(each, mount.source, known);
    // The first piece is the listing, which is all that an empty directory has.
    if (deployed === undefined || (deployed.pieces.length === 1 && !deployed.isFile)) continue;
    throw new DeployError(
      "conflict",
      `Cannot deploy ${spec.name}: ${local.path} is not in this checkout, and an empty directory would replace its deployed files. Nothing was changed. Add those files, or remove the mount. To deploy an empty directory, create it with a .gitkeep.`,
    );
  }
}

/** Whether a folder has only placeholders, where an earlier sync had other content. */
function isFreshClone({ entries, blobs }: FileBundle, deployed: SyncSpec): boolean {
  const [_listing, ...packs] = deployed.pieces;
  return (
    hasOnlyPlaceholders(entries) &&
    packs.some(({ digest }) => !blobs.some((blob) => blob.digest === digest))
  );
}

function buildMount(
  { root, target, readOnly, isImplied }: LocalPathUse,
  source: string,
  { isImplied: _earlier, ...sync }: SyncSpec,
): SyncMount["mount"] {
  const kind = root === undefined ? "bind" : "volume";
  return {
    kind,
    source,
    target,
    readOnly,
    delivery: { ...sync, ...(isImplied && { isImplied }) },
  };
}

/**
 * Whether a path may hold configuration. One that is empty apart from Git placeholders is meant for
 * data.
 */
function mayBeConfig(local: ResolvedPath, { entries }: LocalFiles): boolean {
  return (
    entries.some(({ path, size }) => size > 0 && !/(?:^|\/)\.git\w+$/.test(path)) &&
    !entries.some(({ path }) => isDatabaseFile(path || local.path))
  );
}

function withUsageError<T>(subject: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw new DeployError("usage", `Cannot sync ${subject}: ${messageOf(cause)}`, { cause });
  }
}
