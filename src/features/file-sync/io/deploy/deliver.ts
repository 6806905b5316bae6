import { realpathSync } from "node:fs";
import { homedir } from "node:os";
import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import type { FileSyncView } from "../../../../api/contract/index.ts";
import { codeOf } from "../../../../lib/index.ts";
import { formatBytes } from "../../../../lib/units.ts";
import type { Manifest, ServiceSpec } from "../../../../model/spec/index.ts";
import { inside } from "../../index.ts";
import { findPlace, type Origin } from "../local-files.ts";
import { settleConflicts } from "./conflicts.ts";
import type { FileSyncOptions } from "./options.ts";
import { type Shipment, shipmentsOf, withShipments } from "./shipments.ts";
import { describeShipments } from "./shipments-text.ts";
import { upload } from "./upload.ts";

/**
 * Uploads the local files that the services mount, and returns specs that reference the uploads.
 */
export async function deliver(
  context: DeployContext,
  manifest: Manifest,
  options: Pick<FileSyncOptions, "isDryRun" | "onConflict" | "only"> & {
    readonly project: string;
  },
): Promise<ServiceSpec[]> {
  const { client, signal, environment } = context;
  const known = await knownDeliveries(context, manifest.namespace);
  const origin = { project: realpathSync(options.project), home: environment["HOME"] || homedir() };
  const all = shipmentsOf(manifest, origin, known);
  const shipments = ofChosen(all, options.only);
  const changed = shipments.filter(({ mount: { source, delivery } }) =>
    known.mounts.every(
      ({ mount }) =>
        mount.source !== source ||
        mount.delivery?.path !== delivery.path ||
        mount.delivery.pieces[0]?.digest !== delivery.pieces[0]?.digest,
    ),
  );
  await settleConflicts(context, changed, options);
  for (const line of describeShipments(shipments, changed, known)) context.note(`${line}\n`);
  warnOfSecrets(context, manifest, { shipments, origin });
  if (!options.isDryRun) {
    // Unchanged blobs are included, so that a cluster that has lost them gets them back.
    const sent = await upload(
      context,
      shipments.flatMap(({ load }) => load?.pieces ?? []),
    );
    const pieces = changed.flatMap(({ mount }) => mount.delivery.pieces);
    if (pieces.length > 0) await client.call("spreadContent", { body: { pieces }, signal });
    if (sent > 0) context.note(`files: sent ${formatBytes(sent)}\n`);
  }
  return manifest.services.map((spec) => withShipments(spec, all));
}

/**
 * Selects all mounts of the paths that the given services mount, including those of other services.
 */
function ofChosen(all: readonly Shipment[], only: FileSyncOptions["only"]): readonly Shipment[] {
  const own = all.filter(({ spec }) => only?.some(({ name }) => name === spec.name) ?? true);
  const paths = new Set(own.map(({ place }) => place.path));
  return all.filter(({ place }) => paths.has(place.path));
}

async function knownDeliveries(
  { client, signal }: DeployContext,
  namespace: string,
): Promise<FileSyncView> {
  try {
    return await client.call("listDeliveries", { params: { namespace }, signal });
  } catch (cause) {
    if (codeOf(cause) !== "not_found") throw cause;
    const message =
      "The daemon is too old to sync local files. Upgrade it, or mount absolute paths on the nodes.";
    throw new DeployError("conflict", message, { cause });
  }
}

function warnOfSecrets(
  { note }: DeployContext,
  { secrets }: Manifest,
  { shipments, origin }: { readonly shipments: readonly Shipment[]; readonly origin: Origin },
): void {
  for (const { key, source } of secrets) {
    if (source.kind !== "file") continue;
    const { real } = findPlace(source.path, origin);
    const holder = shipments.find(({ place, load }) =>
      load?.entries.some(({ path, size }) => size > 0 && path === inside(place.real, real)),
    );
    if (holder === undefined) continue;
    note(
      `warning: the file of secret ${key} is also synced with \`${holder.place.path}\`, which is not encrypted on the nodes; move it out of the mounted path\n`,
    );
  }
}
