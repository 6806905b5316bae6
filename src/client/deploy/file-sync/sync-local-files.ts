import { realpathSync } from "node:fs";
import { homedir } from "node:os";
import type { DeployContext } from "../../../api/client/deploy-context.ts";
import { relativeWithin } from "../../../features/file-sync/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import type { Manifest, ServiceSpec } from "../../../model/spec/index.ts";
import { checkSyncConflicts } from "./conflicts.ts";
import { formatSyncPlan } from "./format-sync-plan.ts";
import { type BaseDirectories, resolveLocalPath } from "./local-files.ts";
import type { FileSyncOptions } from "./options.ts";
import { planSyncMounts, refuseMissingFiles, type SyncMount, withSyncMounts } from "./sync-plan.ts";
import { uploadMissingBlobs } from "./upload.ts";

/**
 * Uploads the local files that the services mount, and returns specs that reference the uploads.
 */
export async function syncLocalFiles(
  context: DeployContext,
  manifest: Manifest,
  options: Omit<FileSyncOptions, "files"> & { readonly project: string },
): Promise<ServiceSpec[]> {
  const { client, signal, environment } = context;
  const known = await context.client.call("listDeliveries", {
    params: { namespace: manifest.namespace },
    signal: context.signal,
  });
  const origin = { project: realpathSync(options.project), home: environment["HOME"] || homedir() };
  const all = planSyncMounts(manifest, origin, known);
  const syncMounts = selectMounts(all, options.only);
  if (!options.onlyCompares) refuseMissingFiles(syncMounts, known);
  const changed = syncMounts.filter(({ mount: { source, delivery } }) =>
    known.mounts.every(
      ({ mount }) =>
        mount.source !== source ||
        mount.delivery?.path !== delivery.path ||
        mount.delivery.pieces[0]?.digest !== delivery.pieces[0]?.digest,
    ),
  );
  await checkSyncConflicts(context, changed, options);
  for (const line of formatSyncPlan(syncMounts, changed, known)) context.note(`${line}\n`);
  warnAboutSyncedSecrets(context, manifest, { syncMounts, origin });
  if (!options.isDryRun) {
    // Unchanged blobs are included, so that a cluster that has lost them gets them back.
    const sent = await uploadMissingBlobs(
      context,
      syncMounts.flatMap(({ bundle }) => bundle?.blobs ?? []),
    );
    const blobs = changed.flatMap(({ mount }) => mount.delivery.pieces);
    if (blobs.length > 0) await client.call("spreadContent", { body: { pieces: blobs }, signal });
    if (sent > 0) context.note(`files: sent ${formatBytes(sent)}\n`);
  }
  return manifest.services.map((spec) => withSyncMounts(spec, all));
}

/**
 * Selects all mounts of the paths that the given services mount, including those of other services.
 */
function selectMounts(
  all: readonly SyncMount[],
  only: FileSyncOptions["only"],
): readonly SyncMount[] {
  const own = all.filter(({ spec }) => only?.some(({ name }) => name === spec.name) ?? true);
  const paths = new Set(own.map(({ local }) => local.path));
  return all.filter(({ local }) => paths.has(local.path));
}

function warnAboutSyncedSecrets(
  { note }: DeployContext,
  { secrets }: Manifest,
  {
    syncMounts,
    origin,
  }: { readonly syncMounts: readonly SyncMount[]; readonly origin: BaseDirectories },
): void {
  for (const { key, source } of secrets) {
    if (source.kind !== "file") continue;
    const { real } = resolveLocalPath(source.path, origin);
    const holder = syncMounts.find(({ local, bundle }) =>
      bundle?.entries.some(
        ({ path, size }) => size > 0 && path === relativeWithin(local.real, real),
      ),
    );
    if (holder === undefined) continue;
    note(
      `warning: the file of secret ${key} is also synced with \`${holder.local.path}\`, which is not encrypted on the nodes; move it out of the mounted path\n`,
    );
  }
}
