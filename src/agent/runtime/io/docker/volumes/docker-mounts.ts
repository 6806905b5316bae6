// Translates mount specs into Docker's mount settings, and checks that the engine supports them.

import type { HostConfig, MountSettings } from "dockerode";
import type { Abortable } from "../../../../../lib/index.ts";
import { isAtLeast } from "../../../../../lib/supported-versions.ts";
import { formatTmpfsOptions, type MountSpec } from "../../../../../model/spec/index.ts";
import { RuntimeError } from "../../../errors.ts";
import type { DockerEngine } from "../docker-engine.ts";
import type { AnonymousVolume } from "./anonymous-volumes.ts";

/** Mount features that need a recent engine, newest first. `api` is the minor API version. */
const versionedFeatures: readonly {
  readonly feature: string;
  readonly docker: number;
  readonly api: number;
  readonly isUsedBy: (mount: MountSpec) => boolean;
}[] = [
  { feature: "type: image", docker: 28, api: 48, isUsedBy: ({ kind }) => kind === "image" },
  { feature: "subpath", docker: 26, api: 45, isUsedBy: ({ subpath }) => subpath !== undefined },
  {
    feature: "recursive: readonly",
    docker: 25,
    api: 44,
    isUsedBy: ({ recursive }) => recursive === "readonly",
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
export async function assertMountsSupported(
  engine: DockerEngine,
  mounts: readonly MountSpec[],
  options: Abortable,
): Promise<void> {
  const needed = versionedFeatures.find(({ isUsedBy }) => mounts.some(isUsedBy));
  if (needed === undefined) return;
  const { name, version, apiVersion = "unknown" } = await engine.identify(options);
  // Podman's API version says nothing about the fields that it ignores.
  if (name !== "podman" && isAtLeast(apiVersion, `1.${needed.api}`)) return;
  const remedy =
    name === "podman" ? "Remove the option, or use a Docker node." : "Upgrade its engine.";
  throw new RuntimeError(
    "invalid_request",
    `The mount at ${mounts.find(needed.isUsedBy)?.target} uses \`${needed.feature}\`, which needs Docker ${needed.docker} (API 1.${needed.api}); this node has ${version} (API ${apiVersion}). ${remedy}`,
    { details: { isNodeSpecific: true } },
  );
}

/**
 * Builds the settings for the manifest's mounts and for anonymous volumes, under their generated
 * names.
 */
export function buildMountSettings(
  mounts: readonly MountSpec[],
  anonymous: readonly AnonymousVolume[],
): MountSettings[] {
  const byTarget = new Map(anonymous.map((volume) => [volume.target, volume]));
  const explicit = mounts
    .filter(({ tmpfsOptions }) => tmpfsOptions === undefined)
    .map((mount) => {
      const volume = mount.source === undefined ? byTarget.get(mount.target) : undefined;
      byTarget.delete(mount.target);
      return toMountSettings(mount, volume);
    });
  const declared = [...byTarget.values()].map((volume) =>
    toMountSettings({ kind: "volume", target: volume.target, readOnly: false }, volume),
  );
  return [...explicit, ...declared];
}

/**
 * Builds the tmpfs mounts whose options, such as an owner, {@link buildMountSettings} cannot
 * express.
 */
export function buildTmpfsSettings(mounts: readonly MountSpec[]): Pick<HostConfig, "Tmpfs"> {
  const entries = mounts
    .filter(({ tmpfsOptions }) => tmpfsOptions !== undefined)
    .map((mount) => [mount.target, formatTmpfsOptions(mount)]);
  return entries.length === 0 ? {} : { Tmpfs: Object.fromEntries(entries) };
}

function toMountSettings(mount: MountSpec, anonymous: AnonymousVolume | undefined): MountSettings {
  const { kind, source, target, readOnly, driver, recursive, subpath } = mount;
  if (kind === "scratch" || kind === "claim")
    throw new RuntimeError(
      "invalid_request",
      `The ${kind} mount at ${target} works only in a Kubernetes pod. Use a volume.`,
    );
  return {
    Type: kind,
    Source: anonymous?.name ?? source ?? "",
    Target: target,
    ReadOnly: readOnly,
    ...compact({
      BindOptions: compact({
        Propagation: mount.propagation,
        ...(recursive && recursions[recursive]),
      }),
      TmpfsOptions: compact({ SizeBytes: mount.sizeBytes, Mode: mount.mode }),
      [kind === "image" ? "ImageOptions" : "VolumeOptions"]: compact({
        Subpath: subpath,
        NoCopy: mount.noCopy || undefined,
        Labels: compact({ ...mount.volumeLabels, ...anonymous?.labels }),
        DriverConfig: driver && { Name: driver.name, Options: driver.options },
      }),
    }),
  };
}

/**
 * Omits unset keys, and returns undefined if none is left: engines reject options meant for another
 * mount type.
 */
function compact(values: object): object | undefined {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
