// Translates mount specs into Docker's mount settings, and checks that the engine supports them.

import type { HostConfig, MountSettings } from "dockerode";
import type { Abortable } from "../../../../../lib/index.ts";
import { type MountSpec, tmpfsOptionsOf } from "../../../../../model/spec/index.ts";
import { RuntimeError } from "../../../errors.ts";
import type { DockerEngine } from "../docker-engine.ts";
import type { KeptVolume } from "./docker-volumes.ts";

/** Mount features that need a recent engine, newest first. `api` is the minor API version. */
const novelties: readonly {
  readonly what: string;
  readonly docker: number;
  readonly api: number;
  readonly isIn: (mount: MountSpec) => boolean;
}[] = [
  { what: "type: image", docker: 28, api: 48, isIn: ({ kind }) => kind === "image" },
  { what: "subpath", docker: 26, api: 45, isIn: ({ subpath }) => subpath !== undefined },
  {
    what: "recursive: readonly",
    docker: 25,
    api: 44,
    isIn: ({ recursive }) => recursive === "readonly",
  },
];

const recursions = {
  disabled: { NonRecursive: true },
  writable: { ReadOnlyNonRecursive: true },
  readonly: { ReadOnlyForceRecursive: true },
};

/**
 * Rejects features that the engine is too old for. It ignores unknown fields, and would mount a
 * whole volume instead of a subpath.
 */
export async function refuseTooNewMounts(
  engine: DockerEngine,
  mounts: readonly MountSpec[],
  wanted: Abortable,
): Promise<void> {
  const needed = novelties.find(({ isIn }) => mounts.some(isIn));
  if (needed === undefined) return;
  const what = "Cannot get the engine's version";
  const { ApiVersion, Version } = await engine.call(what, () => engine.docker.version(), wanted);
  if (ApiVersion.localeCompare(`1.${needed.api}`, "en", { numeric: true }) >= 0) return;
  throw new RuntimeError(
    "invalid_request",
    `The mount at ${mounts.find(needed.isIn)?.target} uses \`${needed.what}\`, which needs Docker ${needed.docker} (API 1.${needed.api}); this node has ${Version} (API ${ApiVersion}). Upgrade its engine.`,
    { details: { isNodeSpecific: true } },
  );
}

/**
 * Builds the settings for the manifest's mounts and for anonymous volumes, under their generated
 * names.
 */
export function mountSettings(
  mounts: readonly MountSpec[],
  kept: readonly KeptVolume[],
): MountSettings[] {
  const byTarget = new Map(kept.map((volume) => [volume.target, volume]));
  const own = mounts
    .filter(({ tmpfsOptions }) => tmpfsOptions === undefined)
    .map((mount) => {
      const volume = mount.source === undefined ? byTarget.get(mount.target) : undefined;
      byTarget.delete(mount.target);
      return settingsOf(mount, volume);
    });
  const declared = [...byTarget.values()].map((volume) =>
    settingsOf({ kind: "volume", target: volume.target, readOnly: false }, volume),
  );
  return [...own, ...declared];
}

/**
 * Builds the tmpfs mounts whose options, such as an owner, {@link buildMountSettings} cannot
 * express.
 */
export function tmpfsSettings(mounts: readonly MountSpec[]): Pick<HostConfig, "Tmpfs"> {
  const entries = mounts
    .filter(({ tmpfsOptions }) => tmpfsOptions !== undefined)
    .map((mount) => [mount.target, tmpfsOptionsOf(mount)]);
  return entries.length === 0 ? {} : { Tmpfs: Object.fromEntries(entries) };
}

function settingsOf(mount: MountSpec, kept: KeptVolume | undefined): MountSettings {
  const { kind, source, target, readOnly, driver, recursive, subpath } = mount;
  return {
    Type: kind,
    Source: kept?.name ?? source ?? "",
    Target: target,
    ReadOnly: readOnly,
    ...said({
      BindOptions: said({
        Propagation: mount.propagation,
        ...(recursive && recursions[recursive]),
      }),
      TmpfsOptions: said({ SizeBytes: mount.sizeBytes, Mode: mount.mode }),
      [kind === "image" ? "ImageOptions" : "VolumeOptions"]: said({
        Subpath: subpath,
        NoCopy: mount.noCopy || undefined,
        Labels: said({ ...mount.volumeLabels, ...kept?.labels }),
        DriverConfig: driver && { Name: driver.name, Options: driver.options },
      }),
    }),
  };
}

/**
 * Omits unset keys, and returns undefined if none is left: engines reject options meant for another
 * mount type.
 */
function said(values: object): object | undefined {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
