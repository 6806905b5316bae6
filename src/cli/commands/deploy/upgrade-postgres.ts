// Implements `skein up --upgrade-postgres`, which precedes the deploy of the project.

import { type PrepareOptions, prepareServices } from "../../../client/deploy/prepare.ts";
import { RestoreRun } from "../../../client/restore/restore-run.ts";
import { withProgress } from "../../../client/restore/volume-progress.ts";
import { assert, messageOf, shellQuoteIfNeeded } from "../../../lib/index.ts";
import { type Manifest, type ServiceSpec, withoutPin } from "../../../model/spec/index.ts";
import type { Restore } from "../../../model/state/backups/restore-record.ts";
import { volumeOfRestore } from "../../../model/state/backups/restores.ts";
import { serviceKeyOf } from "../../../model/state/index.ts";
import { selectServices } from "../../project/select-services.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import type { Session } from "../../session/session.ts";
import { describeUndo, listRestarted } from "../storage/restore/format-plan.ts";
import { requestPlan } from "../storage/restore/restore-data.ts";

type Options = PrepareOptions & YesFlag & { readonly name: string };

export async function upgradePostgres(session: Session, manifest: Manifest, options: Options) {
  const { client, signal, note } = session;
  const only = selectServices(manifest, [options.name]).slice(0, 1);
  const [spec] = await prepareServices(session, manifest, { ...options, only });
  assert(spec, "the manifest has the service");
  const key = serviceKeyOf(spec);
  const template = { ...spec.template, ...(options.pull && { pullPolicy: options.pull }) };
  const body = { scope: "service", upgrade: { ...spec, template } } as const;
  const submit = async (service: ServiceSpec, restore?: string) => {
    const request = { services: [service], dryRun: restore === undefined, pull: options.pull };
    await client.call("applyServices", {
      query: { queue: "false", restore },
      body: request,
      signal,
    });
  };

  const plan = await requestPlan(session, key, { ...body, dryRun: true });
  if (plan.restore === null) return note(`${key} has that major version already\n`);
  for (const warning of plan.warnings) note(`warning: ${warning}\n`);
  note(plan.isContinued ? `continuing the upgrade of ${key}\n` : describePlan(plan.restore));
  if (options.isDryRun) return;
  if (!plan.isContinued) {
    // Nothing stops for a spec that the cluster would refuse.
    await submit(spec);
    await confirm(session, { yes: options.yes, question: "Upgrade it?" });
  }
  const { restore: recorded } = await requestPlan(session, key, body);
  if (recorded === null) return;
  const deploy = () => submit({ ...spec, isStopped: true }, recorded.id);
  const restore = await new RestoreRun(session, recorded, { source: {}, deploy }).finish();
  note(`upgraded ${key}\n${describeUndo(restore)}`);
  if (restore.upgrade?.hasBackups) await backUp(session, volumeOfRestore(restore));
}

function describePlan(restore: Restore): string {
  const { databases, data, keepMs = 0 } = restore;
  const image = withoutPin(databases[0]?.revision?.image ?? "");
  const clients = listRestarted(restore);
  const lines = [
    `${databases[0]?.key} is dumped, and loaded into ${image}. It takes no clients meanwhile.`,
    clients.length > 0 && `These are stopped until it is healthy: ${clients.join(", ")}.`,
    data[0]?.group === undefined
      ? `The present files are kept for ${keepMs / 86_400_000} days, or until their disk is nearly full.`
      : "The present files are kept as a snapshot.",
  ];
  return `${lines.filter(Boolean).join("\n")}\n`;
}

/** The upgrade has succeeded, so a failure must not keep the rest of the file from being deployed. */
async function backUp(session: Session, volume: string): Promise<void> {
  const { client, signal, note } = session;
  try {
    const stream = client.stream("backupVolume", { params: { volume }, body: {}, signal });
    await Array.fromAsync(withProgress(session, stream));
    note(`backed up ${volume}\n`);
  } catch (error) {
    signal.throwIfAborted();
    const command = `skein volume backup ${shellQuoteIfNeeded(volume)}`;
    note(`warning: the new files have no backup yet: ${messageOf(error)}\nTry again: ${command}\n`);
  }
}
