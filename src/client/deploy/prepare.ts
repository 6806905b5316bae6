// Runs the steps that precede a deploy: takeover planning, builds, file sync and secret uploads.

import type { DeployContext } from "../../api/client/deploy-context.ts";
import type { Manifest, ServiceSpec } from "../../model/spec/index.ts";
import { withoutRoomWait } from "../../model/spec/room-wait.ts";
import { checkTargetCluster } from "./check-cluster.ts";
import { resolvePwdMounts, syncManifestFiles } from "./file-sync/deploy-steps.ts";
import type { FileSyncOptions } from "./file-sync/options.ts";
import type { BuildOptions } from "./images/built-images.ts";
import { uploadRegistryLogins } from "./images/upload-logins.ts";
import {
  planValues,
  type StagedServices,
  type StageSecretsOptions,
} from "./secrets/stage-secrets.ts";
import type { TakeoverOptions } from "./takeover/deploy-steps.ts";

export type PrepareOptions = BuildOptions &
  FileSyncOptions &
  TakeoverOptions &
  StageSecretsOptions & {
    /** False: local Docker credentials are not stored in the cluster. */
    readonly registryAuth?: boolean | undefined;
  };

/** Prepares a manifest for a caller that applies the services itself. */
export async function prepareServices(
  context: DeployContext,
  source: Manifest,
  options: PrepareOptions,
): Promise<ServiceSpec[]> {
  const { values, takeover } = await prepareDeploy(context, source, options);
  const { services } = await values.store();
  return takeover ? await takeover(async () => services) : services;
}

/** Returns the planned values with their specs, and the takeover that precedes those, if any. */
export async function prepareDeploy(
  context: DeployContext,
  source: Manifest,
  options: PrepareOptions,
) {
  await checkTargetCluster(context, source.context);
  const relative = await resolvePwdMounts(context, await adaptToDaemon(context, source), options);
  const { prepareTakeover, takeOver } = await import("./takeover/deploy-steps.ts");
  const { manifest, steps } = await prepareTakeover(context, relative, options);
  return {
    values: await planDependencies(context, manifest, options),
    adoptions: steps?.adoptions ?? [],
    takeover: options.isDryRun
      ? undefined
      : steps &&
        (<Result>(apply: () => Promise<Result>) =>
          takeOver(context, { namespace: source.namespace, steps }, apply)),
  };
}

/** A daemon of 0.6 refuses a spec with `waitsForRoom`, which an unchanged file can compile to. */
export async function adaptToDaemon({ client, signal }: DeployContext, manifest: Manifest) {
  const services = manifest.services.map(withoutRoomWait);
  if (services.every((spec, index) => spec === manifest.services[index])) return manifest;
  const { version } = await client.call("status", { signal, skipValidation: true });
  return version.startsWith("0.6.") ? { ...manifest, services } : manifest;
}

/**
 * Uploads the images, files, secrets and registry credentials that exist only on this host, and
 * returns specs that reference them by digest or version. No service changes until they are applied.
 * A step that the manifest does not need sends no request. A dry run builds and stores nothing.
 */
export async function uploadDependencies(
  context: DeployContext,
  source: Manifest,
  options: PrepareOptions,
): Promise<StagedServices> {
  const values = await planDependencies(context, source, options);
  return await values.store();
}

/** Uploads all but the secrets and configs, which a refused deploy must leave as they are. */
async function planDependencies(context: DeployContext, source: Manifest, options: PrepareOptions) {
  const { isDryRun, only, registryAuth = true } = options;
  const built = await buildImages(context, source, options);
  const synced = await syncManifestFiles(context, built, options);
  // Filter only now: how a directory is synced depends on all services that mount it.
  const services = synced.services.filter(
    ({ name }) => only?.some((each) => each.name === name) ?? true,
  );
  const manifest = { ...synced, services };
  const values = await planValues(context, manifest, options);
  if (registryAuth && !isDryRun) await uploadRegistryLogins(context, manifest);
  return values;
}

async function buildImages(
  context: DeployContext,
  manifest: Manifest,
  options: BuildOptions,
): Promise<Manifest> {
  if (manifest.builds === undefined) return manifest;
  const { withBuiltImages } = await import("./images/built-images.ts");
  return await withBuiltImages(context, manifest, options);
}
