// Compares a PostgreSQL image with the files that it is about to start on. A tag such as `latest`
// tells the deploy review neither the version nor the data directory, but the image's variables do.

import { glob, lstat, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { ContainerRequest, VolumeStore } from "../../../agent/runtime/index.ts";
import { type Abortable, codeOf } from "../../../lib/index.ts";
import {
  describeOverride,
  majorUpgradeRemedy,
  resolveMountedPath,
} from "../../../model/spec/database-server.ts";
import { type ServiceSpec, withoutPin } from "../../../model/spec/index.ts";
import type { DatabaseData } from "../../../model/state/databases/database-data.ts";
import { refusal } from "./prepare-mounts.ts";

/** Where the images and their users put the data directory in a volume. */
const versionFiles = "{.,*,*/data,*/docker}/PG_VERSION";

/** A mount with the path of its volume's root on the host. */
type HostMount = {
  readonly target: string;
  readonly subpath?: string | undefined;
  readonly root: string;
};

type Start = {
  readonly spec: ServiceSpec;
  readonly request: ContainerRequest;
  /** The variables that the image sets. */
  readonly environment: Readonly<Record<string, string>>;
  readonly data: Pick<DatabaseData, "image" | "target">;
};

/** @throws if the image is of another major version than the files, or would start empty beside them. */
export async function checkPostgresData(
  store: Pick<VolumeStore, "find">,
  { spec, request, environment, data }: Start,
  options: Abortable,
): Promise<void> {
  const { PG_MAJOR: major, PGDATA: path } = { ...environment, ...request.template.environment };
  if (major === undefined || path === undefined) return;
  const image = withoutPin(data.image);
  const refuse = (summary: string, advice: string) => {
    const remedy = `${advice} ${describeOverride(spec, image)}`;
    return refusal(`${summary}. ${remedy}`, { summary, remedy });
  };
  const mounts = await listHostMounts(store, request, options);
  const used = resolveMountedPath(mounts, path);
  const version = used && (await readVersion(join(used.mount.root, used.directory), options));
  if (version === major) return;
  const mismatch = (found: string) =>
    refuse(
      `The image ${image} has PostgreSQL ${major}, but its data is of version ${found}`,
      majorUpgradeRemedy,
    );
  if (version !== undefined) throw mismatch(version);
  const volume = mounts.find((mount) => mount.target === data.target) ?? used?.mount ?? mounts[0];
  if (volume === undefined) return;
  const root = join(volume.root, volume.subpath ?? "");
  for await (const file of glob(versionFiles, { cwd: root })) {
    const found = await readVersion(join(root, dirname(file)), options);
    if (found === undefined) continue;
    if (found !== major) throw mismatch(found);
    throw refuse(
      `The database would start empty in ${path}, because its files are in ${join(volume.target, dirname(file))}`,
      "Correct the mount, or set PGDATA to that directory.",
    );
  }
}

async function listHostMounts(
  store: Pick<VolumeStore, "find">,
  { template, recordedVolumes = {} }: ContainerRequest,
  options: Abortable,
): Promise<readonly HostMount[]> {
  const anonymous = Object.entries(recordedVolumes).map(
    ([target, source]) => ({ kind: "volume", source, target, subpath: undefined }) as const,
  );
  const mounts: HostMount[] = [];
  // Of two mounts at one target, the later counts.
  for (const { kind, source, target, subpath } of [...anonymous, ...template.mounts]) {
    if (source === undefined || (kind !== "volume" && kind !== "bind")) continue;
    const root = kind === "bind" ? source : (await store.find(source, options))?.mountpoint;
    if (root) mounts.push({ target, subpath, root });
  }
  return mounts;
}

/** Undefined if the directory is no data directory, or if the daemon cannot read the engine's disk. */
async function readVersion(directory: string, { signal }: Abortable): Promise<string | undefined> {
  try {
    const path = join(directory, "PG_VERSION");
    // A container controls the file, and could make it a pipe or a link to a file of the host.
    const stats = await lstat(path);
    if (!stats.isFile() || stats.size > 8) return undefined;
    return /^\d+(?:\.\d)?$/.exec((await readFile(path, { encoding: "utf8", signal })).trim())?.[0];
  } catch (error) {
    if (["ENOENT", "ENOTDIR", "EACCES"].includes(codeOf(error) ?? "")) return undefined;
    throw error;
  }
}
