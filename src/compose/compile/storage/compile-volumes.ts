// Compiles the top-level `volumes`, and the storage settings of the services that mount them.

import type {
  FileSpec,
  MountSpec,
  ServiceSpec,
  VolumeSettings,
} from "../../../model/spec/service-spec.ts";
import { storageKind } from "../../../model/spec/storage/volume-drivers.ts";
import { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import { defaultKeptExports } from "../../schema/volume-keys.ts";
import { compileLabels, toSortedRecord } from "../container/compile-environment.ts";
import { compileCron } from "../deploy/compile-job.ts";
import { readExternal } from "../external.ts";
import { compileProtection } from "./compile-protection.ts";

type DeclaredVolume = {
  readonly name: string;
  /** The fields that every mount of the volume gets. */
  readonly mount: Pick<MountSpec, "driver" | "volumeLabels" | "isShared">;
  readonly policy: VolumeSettings;
};

/** The declared volumes, by their keys under the top-level `volumes`. */
export type Volumes = ReadonlyMap<string, DeclaredVolume>;

type Storage = Pick<ServiceSpec, "volumes" | "requiredPaths">;

export function compileVolumes(
  top: Section,
  namespace: string,
  secrets: readonly FileSpec[],
): Volumes {
  const volumes = new Map<string, DeclaredVolume>();
  for (const { name: key, section } of top.named("volumes", (key) => `in volume \`${key}\``)) {
    const { isExternal, name = isExternal ? key : `${namespace}_${key}` } = readExternal(section);
    const driver = compileDriver(section);
    const volumeLabels = compileLabels(section, section.diagnostics);
    const exported = compileExport(section);
    const mount: DeclaredVolume["mount"] = {
      ...(driver && { driver }),
      ...(Object.keys(volumeLabels).length > 0 && { volumeLabels }),
      ...(section.boolean("x-shared") && { isShared: true }),
    };
    const policy = {
      ...(isExternal && { isExternal }),
      ...(exported && { export: exported }),
      ...compileProtection(section, secrets),
    };
    // With a relative device it becomes a bind mount, and the cluster would never see the keys.
    if ((policy.replication ?? policy.backup) && storageKind(driver) === "directory")
      section.diagnostics.problem(
        section.positionOf("driver_opts"),
        `the volume \`${key}\` binds a directory, so it cannot have copies, snapshots or backups`,
        "use a plain named volume",
      );
    if (policy.coverage && storageKind(driver) === "directory")
      section.diagnostics.problem(
        section.positionOf("x-backup"),
        `the volume \`${key}\` binds a directory, whose backups \`x-backup\` cannot change`,
        "use a plain named volume; or remove the key, and run `skein backup --include PATH` or `--exclude PATH`",
      );
    volumes.set(key, { name, mount, policy });
  }
  return volumes;
}

/** Compiles the storage settings that are stored outside the task template. */
export function compileStorage(
  service: Section,
  mounts: readonly MountSpec[],
  volumes: Volumes,
): Storage {
  const policies = [...volumes.values()]
    .filter(({ policy }) => Object.keys(policy).length > 0)
    .filter(({ name }) => mounts.some(({ kind, source }) => kind === "volume" && source === name))
    .map(({ name, policy }) => [name, policy]);
  const requiredPaths = service
    .items("volumes")
    .filter((item) => item instanceof Section)
    .filter((item) => item.child("bind")?.boolean("create_host_path") === false)
    .flatMap((item) => item.text("source") ?? [])
    .filter((path) => path.startsWith("/"));
  return mergeStorage([{ volumes: Object.fromEntries(policies), requiredPaths }]);
}

/** Merges the storage settings of several containers. */
export function mergeStorage(parts: readonly Storage[]): Storage {
  const volumes = parts.flatMap((each) => Object.entries(each.volumes ?? {}));
  const paths = new Set(parts.flatMap((each) => each.requiredPaths ?? []));
  return {
    ...(volumes.length > 0 && { volumes: toSortedRecord(volumes) }),
    ...(paths.size > 0 && { requiredPaths: [...paths].sort() }),
  };
}

function compileDriver(volume: Section): MountSpec["driver"] {
  const name = volume.text("driver") || "local";
  const given = volume.pairs("driver_opts");
  const options = toSortedRecord([...given].map(([key, { text = "" }]) => [key, text]));
  if (name !== "local") return { name, options };
  // All options can be empty if variables choose between a file server and a plain volume.
  if (Object.values(options).every((value) => value === "")) return undefined;
  for (const [key, { position }] of given) {
    if (["type", "device", "o", "size"].includes(key)) continue;
    const message = `the driver \`local\` has no option \`${excerpt(key)}\``;
    volume.diagnostics.problem(position, message, "put mount options in `o`, separated by commas");
  }
  if (given.keys().some((key) => key !== "size") && !(given.has("type") && options["device"])) {
    volume.diagnostics.problem(
      volume.positionOf("driver_opts"),
      "the driver `local` needs both `type` and `device`",
      "for a host directory, write `{type: none, o: bind, device: /srv/data}`",
    );
  }
  return { name, options };
}

function compileExport(volume: Section): VolumeSettings["export"] {
  const schedule = compileCron(volume, "x-export");
  if (schedule === undefined) return undefined;
  const { cron, timezone, section } = schedule;
  const directory = section?.text("directory");
  if (directory?.startsWith("/") === false) section?.reject("directory", "an absolute path");
  return {
    cron,
    timezone,
    keep: section?.integer("keep") ?? defaultKeptExports,
    ...(directory !== undefined && { directory }),
    ...(section?.boolean("stop") && { stops: true }),
  };
}
