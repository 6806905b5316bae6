// Runs `skein volume restore` under a record: plans, asks once, and reports the result.

import type { RouteInput } from "../../../../api/contract/routes.ts";
import type { RestorePlan } from "../../../../api/contract/storage/database-restores.ts";
import type { BackupSource } from "../../../../api/contract/storage/volume-backups.ts";
import type { RestoreDatabase } from "../../../../client/backup/rebuild/restore-volumes.ts";
import { RestoreRun } from "../../../../client/restore/restore-run.ts";
import { assert } from "../../../../lib/index.ts";
import { listRollbackWarnings } from "../../../../lib/rollback-warnings.ts";
import type { Restore } from "../../../../model/state/backups/restore-record.ts";
import {
  describeUnfinishedRestore,
  hasBegun,
  nameOfRestore,
  returnsImages,
} from "../../../../model/state/backups/restores.ts";
import { describeChanges } from "../../../output/format-changes.ts";
import { CliError } from "../../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../../session/confirm.ts";
import { type Session, show } from "../../../session/session.ts";
import { waitUntilRunning } from "../volume-transfer.ts";
import {
  describeOrigin,
  describePlan,
  describeResult,
  describeUndo,
  findUndoId,
  listRestarted,
} from "./format-plan.ts";

type Body = RouteInput<"beginRestore">["body"];
type Request = {
  readonly volume: string;
  readonly source: BackupSource;
  readonly body: Body;
  /** Returns a line about the data that stays as it is. */
  readonly describeRest?: (restored: readonly string[]) => string;
  /** Returns further fields of the result, and a note that follows it. */
  readonly conclude?: () => Promise<{ readonly fields: object; readonly note: string }>;
};
type Flags = YesFlag & {
  readonly replace?: boolean;
  readonly deleteFirst?: boolean;
  readonly detach?: boolean;
};

export async function requestPlan(
  { client, signal }: Session,
  volume: string,
  body: Body,
): Promise<RestorePlan> {
  return await client.call("beginRestore", { params: { volume }, body, signal });
}

/** Returns false, and changes nothing, if there is neither a database to start nor data to keep. */
export async function restoreData(
  session: Session,
  { volume, source, body: choice, describeRest, conclude }: Request,
  flags: Flags,
): Promise<boolean> {
  const body = { ...choice, deleteFirst: flags.deleteFirst };
  const plan = await requestPlan(session, volume, { ...body, dryRun: true });
  const [named] = plan.restore?.data ?? [];
  if (plan.restore === null || named === undefined) return false;
  if (plan.restore.upgrade) throw new CliError("conflict", describeUnfinishedRestore(plan.restore));
  for (const warning of plan.warnings) session.note(`warning: ${warning}\n`);
  const changed = await noteRollback(session, plan.restore);
  // A daemon of 0.6 also offers to continue a download, which this user has not confirmed.
  const isContinued = plan.isContinued && hasBegun(plan.restore);
  if (isContinued) {
    const origin = describeOrigin(plan.restore, named, session.now());
    session.note(`continuing the restore of ${nameOfRestore(plan.restore)} from ${origin}\n`);
  } else {
    const isUndo = (plan.restore.undoes ?? named.point) !== undefined;
    if (describeRest && !isUndo)
      session.note(describeRest(plan.restore.data.map((data) => data.volume)));
    await confirmPlan(session, plan.restore, flags);
  }
  const decided = isContinued ? { onlyContinue: true } : toConfirmed(plan.restore, body, flags);
  const { restore: recorded } = await requestPlan(session, volume, { ...body, ...decided });
  if (recorded === null) throw new CliError("conflict", `${volume} has just changed. Try again.`);
  const restore = await new RestoreRun(session, recorded, {
    source,
    detach: flags.detach,
  }).finish();
  const { data, databases, migrations } = restore;
  const { fields, note } = (await conclude?.()) ?? {};
  const backup = named.repository && { id: named.id, atMs: named.atMs, volume: named.source };
  const undo = findUndoId(restore) ?? null;
  const result = {
    volume: named.volume,
    node: named.node,
    backup,
    data,
    migrations,
    undo,
    ...fields,
  };
  const services = [...databases.map(({ key }) => key), ...listRestarted(restore)];
  show(session, { ...result, services }, () => describeResult(restore, session.now()));
  try {
    const awaited = returnsImages(restore) ? [...services, ...changed] : listRestarted(restore);
    if (!flags.detach) await waitUntilRunning(session, [...new Set(awaited)]);
  } finally {
    // The way back matters most if a service does not start.
    session.note(note ?? describeUndo(restore));
  }
  return true;
}

/** Shows the rollback with which a restore ends, if any. Returns the keys of the services it changes. */
export async function noteRollback(session: Session, { release, scope: namespace }: Restore) {
  if (release === undefined || namespace === undefined) return [];
  const planned = await session.client.call("rollBackProject", {
    params: { namespace },
    body: { to: release.to, withData: true, dryRun: true },
    signal: session.signal,
  });
  if (planned.changes.length > 0) session.note(describeChanges(planned, false));
  for (const warning of listRollbackWarnings(namespace, planned))
    session.note(`warning: ${warning}\n`);
  return planned.changes.map(({ name }) => `${namespace}/${name}`);
}

/** A backup that has ended since the question is not the one that was confirmed. */
function toConfirmed({ data }: Restore, body: Body, { replace }: Flags): Body {
  if (body.snapshots) return {};
  if (body.scope) return { confirmedIds: data.map(({ id }) => id), replace, replaceRecorded: true };
  return { id: body.id ?? data[0]?.id, replace: replace || data.some(({ hadData }) => hadData) };
}

async function confirmPlan(session: Session, restore: Restore, { yes, replace }: Flags) {
  session.note(describePlan(restore, session.now()));
  const remedy = findScriptRemedy(restore, replace === true);
  const refusal = remedy && `Nothing was changed. ${remedy}`;
  await confirm(session, { yes, question: "Restore it?", ...(refusal && { refusal }) });
}

/** What a script has to add, if anything, since it cannot be asked. */
function findScriptRemedy(restore: Restore, replace: boolean): string | undefined {
  const [named, ...others] = restore.data;
  assert(named, "a restore has a volume");
  if (restore.release !== undefined) return "To set these writes aside, add --yes.";
  if (restore.scope !== undefined || restore.undoes !== undefined) {
    const hasData = restore.data.some(({ hadData }) => hadData);
    return hasData && !replace ? "To replace this data, add --replace or --yes." : undefined;
  }
  const hasMembers = others.some(
    ({ service, slot }) => service !== named.service || slot !== named.slot,
  );
  // Two unrelated databases may look like members, so a script has to say that it means them all.
  if (hasMembers && named.repository !== undefined)
    return `To restore all these volumes, add --yes. To restore only ${named.volume}, add --node ${named.node}.`;
  if (hasMembers) return "To restore all these volumes, add --yes.";
  const hasPlainData = restore.data.some(({ hadData, group }) => hadData && group === undefined);
  if ((hasPlainData || named.source !== named.volume) && named.hadData && !replace)
    return `To replace the data of ${named.volume}, add --replace. To keep it, name a new volume with --as NAME.`;
  return undefined;
}

/** `skein volume restore VOLUME --abort` */
export async function abortRestore(
  session: Session,
  volume: string,
  scope?: Body["scope"],
): Promise<void> {
  const { restore } = await requestPlan(session, volume, { onlyContinue: true, scope });
  if (restore === null) throw new CliError("not_found", `${volume} has no unfinished restore.`);
  await new RestoreRun(session, restore, { source: {} }).abort();
  show(session, { volume }, () => `undid the restore of ${nameOfRestore(restore)}\n`);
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
