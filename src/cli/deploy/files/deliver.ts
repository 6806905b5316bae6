import { realpathSync } from "node:fs";
import { homedir } from "node:os";
import type { DeliveriesView } from "../../../api/contract/index.ts";
import { inside } from "../../../features/file-sync/index.ts";
import { findPlace, type Origin } from "../../../features/file-sync/io/local-files.ts";
import { codeOf } from "../../../lib/index.ts";
import type { Manifest, ServiceSpec } from "../../../model/spec/index.ts";
import { bytes } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import type { Session } from "../../session/session.ts";
import type { SubmissionOptions } from "../submission-step.ts";
import { settleConflicts } from "./conflicts.ts";
import { type Shipment, shipmentsOf, withShipments } from "./shipments.ts";
import { describeShipments } from "./shipments-text.ts";
import { upload } from "./upload.ts";

/** Sends what the services mount from `project`, and gives them as they name it in the cluster. */
export async function deliver(
  session: Session,
  manifest: Manifest,
  options: Pick<SubmissionOptions, "isDryRun" | "onConflict" | "only"> & {
    readonly project: string;
  },
): Promise<ServiceSpec[]> {
  const { client, signal, environment } = session;
  const known = await knownDeliveries(session, manifest.namespace);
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
  await settleConflicts(session, changed, options);
  for (const line of describeShipments(shipments, changed, known)) session.note(`${line}\n`);
  warnOfSecrets(session, manifest, { shipments, origin });
  if (!options.isDryRun) {
    // Also what has not changed, which a cluster that has lost it gets back this way.
    const sent = await upload(
      session,
      shipments.flatMap(({ load }) => load?.pieces ?? []),
    );
    const pieces = changed.flatMap(({ mount }) => mount.delivery.pieces);
    if (pieces.length > 0) await client.call("spreadContent", { body: { pieces }, signal });
    if (sent > 0) session.note(`files: sent ${bytes(sent)}\n`);
  }
  return manifest.services.map((spec) => withShipments(spec, all));
}

/** Those of the paths that these services mount, whoever else does. */
function ofChosen(all: readonly Shipment[], only: SubmissionOptions["only"]): readonly Shipment[] {
  const own = all.filter(({ spec }) => only?.some(({ name }) => name === spec.name) ?? true);
  const paths = new Set(own.map(({ place }) => place.path));
  return all.filter(({ place }) => paths.has(place.path));
}

async function knownDeliveries(
  { client, signal }: Session,
  namespace: string,
): Promise<DeliveriesView> {
  try {
    return await client.call("listDeliveries", { params: { namespace }, signal });
  } catch (cause) {
    if (codeOf(cause) !== "not_found") throw cause;
    const message =
      "The daemon is too old to take files that lie beside the manifest. Upgrade it, or mount absolute paths of the nodes.";
    throw new CliError("conflict", message, { cause });
  }
}

function warnOfSecrets(
  { note }: Session,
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
      `warning: the file of the secret ${key} is also delivered with \`${holder.place.path}\`, which is not encrypted on the machines; move it out of what is mounted\n`,
    );
  }
}
