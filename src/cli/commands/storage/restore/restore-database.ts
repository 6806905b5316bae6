// Implements `skein volume restore` for a database: plans, asks once, and reports the result.

import type { RouteInput } from "../../../../api/contract/routes.ts";
import type { RestorePlan } from "../../../../api/contract/storage/database-restores.ts";
import type { BackupSource } from "../../../../api/contract/storage/volume-backups.ts";
import type { RestoreDatabase } from "../../../../client/backup/rebuild/restore-volumes.ts";
import { assert } from "../../../../lib/index.ts";
import type { Restore } from "../../../../model/state/backups/restore-record.ts";
import { hasBegun } from "../../../../model/state/backups/restores.ts";
import { CliError } from "../../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../../session/confirm.ts";
import { type Session, show } from "../../../session/session.ts";
import { waitUntilRunning } from "../volume-transfer.ts";
import { describeOrigin, describePlan, describeResult, listRestarted } from "./format-plan.ts";
import { RestoreRun } from "./restore-run.ts";

type Body = RouteInput<"beginRestore">["body"];
type Request = {
  readonly volume: string;
  readonly source: BackupSource;
  readonly body: Body;
  /** Returns further fields of the result, and a note that follows it. */
  readonly conclude?: () => Promise<{ readonly fields: object; readonly note: string }>;
};
type Flags = YesFlag & { readonly replace?: boolean; readonly detach?: boolean };

export async function requestPlan(
  { client, signal }: Session,
  volume: string,
  body: Body,
): Promise<RestorePlan> {
  return await client.call("beginRestore", { params: { volume }, body, signal });
}

/** Returns false, and changes nothing, if the volume has no database that a service runs. */
export async function restoreDatabase(
  session: Session,
  { volume, source, body, conclude }: Request,
  flags: Flags,
): Promise<boolean> {
  const plan = await requestPlan(session, volume, { ...body, dryRun: true });
  const [named] = plan.restore?.data ?? [];
  if (plan.restore === null || named === undefined) return false;
  for (const warning of plan.warnings) session.note(`warning: ${warning}\n`);
  // A daemon of 0.6 also offers to continue a download, which this user has not confirmed.
  const isContinued = plan.isContinued && hasBegun(plan.restore);
  if (isContinued)
    session.note(
      `continuing the restore of ${named.volume} from ${describeOrigin(named, session.now())}\n`,
    );
  else await confirmPlan(session, plan.restore, flags);
  const replace = flags.replace || plan.restore.data.some(({ hadData }) => hadData);
  // A backup that has ended since the question is not the one that was confirmed.
  const confirmed = body.snapshots ? {} : { id: named.id, replace };
  const decided = isContinued ? { onlyContinue: true } : confirmed;
  const { restore: recorded } = await requestPlan(session, volume, { ...body, ...decided });
  if (recorded === null) throw new CliError("conflict", `${volume} has just changed. Try again.`);
  const restore = await new RestoreRun(session, recorded, {
    source,
    detach: flags.detach,
  }).finish();
  const { data, databases, migrations } = restore;
  const { fields, note } = (await conclude?.()) ?? {};
  const backup = named.repository && { id: named.id, atMs: named.atMs, volume: named.source };
  const result = { volume: named.volume, node: named.node, backup, data, migrations, ...fields };
  const services = [...databases.map(({ key }) => key), ...listRestarted(restore)];
  show(session, { ...result, services }, () => describeResult(restore, session.now()));
  if (note !== undefined) session.note(note);
  if (!flags.detach) await waitUntilRunning(session, listRestarted(restore));
  return true;
}

async function confirmPlan(session: Session, restore: Restore, { yes, replace }: Flags) {
  session.note(describePlan(restore, session.now()));
  const [named, ...others] = restore.data;
  assert(named, "a restore has a volume");
  const members = others.filter(
    ({ service, slot }) => service !== named.service || slot !== named.slot,
  );
  const isDeleted = restore.data.some(({ hadData, group }) => hadData && group === undefined);
  let refusal: string | undefined;
  // Two unrelated databases may look like members, so a script has to say that it means them all.
  if (members.length > 0 && named.repository !== undefined)
    refusal = `Nothing was changed. To restore all these volumes, add --yes. To restore only ${named.volume}, add --node ${named.node}.`;
  else if (members.length > 0)
    refusal = "Nothing was changed. To restore all these volumes, add --yes.";
  else if ((isDeleted || named.source !== named.volume) && named.hadData && !replace)
    refusal = `Nothing was changed. To replace the data of ${named.volume}, add --replace. To keep it, name a new volume with --as NAME.`;
  await confirm(session, { yes, question: "Restore it?", ...(refusal && { refusal }) });
}

/** `skein volume restore VOLUME --abort` */
export async function abortRestore(session: Session, volume: string): Promise<void> {
  const { restore } = await requestPlan(session, volume, { onlyContinue: true });
  if (restore === null) throw new CliError("not_found", `${volume} has no unfinished restore.`);
  await new RestoreRun(session, restore, { source: {} }).abort();
  show(session, { volume }, () => `undid the restore of ${volume}\n`);
}

/** The plan of a rebuild has named the backups already, and its services are followed afterwards. */
export function restoreInRebuild(session: Session): RestoreDatabase {
  return async ({ params, body }, { onlyContinue }) => {
    const { restore, warnings } = await requestPlan(session, params.volume, {
      ...body,
      onlyContinue,
      replaceRecorded: true,
    });
    if (restore === null) return false;
    for (const warning of warnings) session.note(`warning: ${warning}\n`);
    const { from, secret, credentials } = body;
    await new RestoreRun(session, restore, { source: { from, secret, credentials } }).finish();
    return true;
  };
}
