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
  const { namespace } = manifest;
  const [{ relativizePwdMounts }, views, { inPlace }] = await Promise.all([
    import("./pwd-mounts.ts"),
    client.call("listServices", { query: { namespace }, signal }),
    client.call("listDeliveries", { params: { namespace }, signal }),
  ]);
  const running = views.map(({ spec }) => spec);
  const options = { inPlace, files, workingDirectory, running, note };
  return { ...manifest, services: relativizePwdMounts(manifest, options) };
}
