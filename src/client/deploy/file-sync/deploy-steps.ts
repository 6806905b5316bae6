import { resolve } from "node:path";
import type { DeployContext } from "../../../api/client/deploy-context.ts";
import { isLocalMount, type Manifest, mountsOf } from "../../../model/spec/index.ts";
import type { FileSyncOptions } from "./options.ts";

/** The deploy step that uploads the local files that the manifest's services mount. */
export async function syncManifestFiles(
  context: DeployContext,
  manifest: Manifest,
  options: FileSyncOptions,
): Promise<Manifest> {
  const mounts = manifest.services.flatMap(({ template }) => mountsOf(template));
  if (!mounts.some(({ kind }) => kind === "bind")) return manifest;
  const project = resolve(context.workingDirectory, options.files.projectPath ?? ".");
  const { findMistypedPaths } = await import("./mistyped-paths.ts");
  for (const line of findMistypedPaths(mounts, project)) context.note(`${line}\n`);
  if (!mounts.some(isLocalMount)) return manifest;
  const { syncLocalFiles } = await import("./sync-local-files.ts");
  return {
    ...manifest,
    services: await syncLocalFiles(context, manifest, { ...options, project }),
  };
}

/** Rewrites mount sources under `${PWD}` as relative paths. */
export async function resolvePwdMounts(
  context: DeployContext,
  manifest: Manifest,
  { files }: FileSyncOptions,
): Promise<Manifest> {
  const { client, signal, workingDirectory, note } = context;
  const pwd = files.environment["PWD"];
  const mounts = manifest.services.flatMap(({ template }) => mountsOf(template));
  if (!pwd || !mounts.some(({ source }) => source?.startsWith(pwd))) return manifest;
  const [{ relativizePwdMounts }, views, nodes] = await Promise.all([
    import("./pwd-mounts.ts"),
    client.call("listServices", { query: { namespace: manifest.namespace }, signal }),
    client.call("listNodes", { signal }),
  ]);
  const running = views.map(({ spec }) => spec);
  const isUpgraded = !nodes.some(({ version }) => version.startsWith("0.1."));
  const params = { namespace: manifest.namespace };
  const known = isUpgraded ? await client.call("listDeliveries", { params, signal }) : undefined;
  const options = { inPlace: known?.inPlace, files, workingDirectory, running, isUpgraded, note };
  return { ...manifest, services: relativizePwdMounts(manifest, options) };
}
