// Carries out the API's requests that begin a restore, advance it and run its steps.

import { ApiError } from "../../../../api/contract/index.ts";
import { rejectionError } from "../../../../api/contract/problem.ts";
import type { RestorePlan } from "../../../../api/contract/storage/database-restores.ts";
import type { BackupStep } from "../../../../api/contract/storage/volume-backups.ts";
import type { CallerContext, RouteRequest } from "../../../../api/server/handler.ts";
import { whenCell } from "../../../../lib/index.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import type {
  Restore,
  RestoreCommand,
  RestoredData,
} from "../../../../model/state/backups/restore-record.ts";
import {
  describeUnfinishedRestore,
  findNamedRestore,
  findRestoreRecord,
  hasBegun,
  isDeletedFirst,
} from "../../../../model/state/backups/restores.ts";
import { clusterVersionOf } from "../../../../model/state/fsm/cluster-version.ts";
import {
  type ClusterState,
  type Command,
  locationNodeName,
  recordNameOf,
} from "../../../../model/state/index.ts";
import { planEnd } from "../../restore-plan/release-data.ts";
import { replanServices, requireCurrentPlan } from "../../restore-plan/services.ts";
import type { BackupContext } from "../backup-peers.ts";
import { chooseData } from "./choose-data.ts";
import { isAbandoned, noRestore, planRestore, requireUnblocked } from "./plan-restore.ts";
import { findStepSource } from "./step-source.ts";

type BeginRequest = RouteRequest<"beginRestore">;
type StepRequest = RouteRequest<"runRestoreStep">;

const authorAndServerMinVersion = 11;

export async function beginRestore(
  context: BackupContext,
  request: BeginRequest,
): Promise<RestorePlan> {
  const { params, body, signal } = request;
  await context.catchUp({ signal });
  const name = body.as ?? params.volume;
  const earlier = findNamedRestore(context.state.get(), name, body.scope !== undefined);
  if (earlier && hasBegun(earlier)) {
    if (!(await isRepetition(context, request, earlier)))
      throw new ApiError("conflict", describeUnfinishedRestore(earlier));
    return await takeOver(context, request, earlier);
  }
  if (body.onlyContinue) {
    if (earlier === undefined || body.dryRun) return noRestore;
    // This lets `--abort` cancel a download. Nobody has confirmed that it may go on.
    return await takeOver(context, request, { ...earlier, isReverted: true });
  }
  const plan = await planAsConfirmed(context, request);
  if (plan.restore === null || body.dryRun) return plan;
  if (!isConfirmed(plan, body))
    throw new ApiError(
      "conflict",
      `The data or the backups of ${name} have changed since the plan. Nothing was restored. Repeat the command.`,
    );
  const lost = plan.restore.data.find(({ hadData, group }) => hadData && group === undefined);
  if (lost !== undefined && !(body.replace || body.replaceRecorded))
    throw new ApiError(
      "conflict",
      `The volume ${lost.volume} on ${lost.node} has data. Confirm its replacement, or restore under another name.`,
    );
  await recordPlan(context, plan.restore, request);
  return plan;
}

/** Takes the place of the records that have not begun. */
export async function recordPlan(context: BackupContext, restore: Restore, request: BeginRequest) {
  for (const { volume } of restore.data) {
    const other = findRestoreRecord(context.state.get(), volume);
    if (other && !hasBegun(other))
      await record(context, { restore: other, hasEnded: true }, request);
  }
  await record(context, { restore }, request);
}

/** A backup may have ended since the user saw the plan, which then still means the earlier one. */
async function planAsConfirmed(context: BackupContext, request: BeginRequest) {
  const { body } = request;
  const plan = await planRestore(context, request);
  const id = body.confirmedIds?.find((each) => each !== "");
  if (id === undefined || isConfirmed(plan, body)) return plan;
  return await planRestore(context, { ...request, body: { ...body, id } });
}

/** The order of the data changes when a folder gets its first write. */
function isConfirmed({ restore }: RestorePlan, { confirmedIds }: BeginRequest["body"]): boolean {
  const ids = restore?.data.map(({ id }) => id) ?? [];
  return confirmedIds === undefined || confirmedIds.toSorted().join() === ids.toSorted().join();
}

export async function takeOver(context: BackupContext, request: BeginRequest, earlier: Restore) {
  const proposed = { ...earlier, attempt: earlier.attempt + 1, author: request.author };
  const restore = request.body.dryRun
    ? proposed
    : await record(context, { restore: proposed, isTakeover: true }, request);
  return { restore, isContinued: true, warnings: [] };
}

/** Whether a request means the backups of this restore. Without an id, it may mean newer ones. */
async function isRepetition(context: BackupContext, request: BeginRequest, restore: Restore) {
  const { params, body } = request;
  const { as: volume = params.volume, id, atMs } = body;
  if (id !== undefined && [restore.undoes, ...restore.data.map(({ point }) => point)].includes(id))
    return true;
  if (id === undefined && !body.onlyContinue) {
    const chosen = await chooseData(context, request);
    if (chosen === undefined) return false;
    const named = chosen.data.filter((wanted) => wanted.id !== "");
    return named.every((wanted) =>
      restore.data.some((data) => data.volume === wanted.volume && data.id === wanted.id),
    );
  }
  const isNamed = (data: RestoredData) =>
    body.scope === undefined
      ? data.volume === volume && (body.as === undefined || data.source === params.volume)
      : body.as === undefined || data.source !== data.volume;
  const isMeant = (data: RestoredData) =>
    isNamed(data) &&
    (id === undefined || (data.repository ? id.startsWith(data.id) : id === data.id)) &&
    // A time on the command line counts in whole seconds.
    (atMs === undefined || data.atMs < atMs + 1_000);
  return restore.data.some(isMeant);
}

export async function advanceRestore(
  context: BackupContext,
  request: RouteRequest<"advanceRestore">,
): Promise<Restore> {
  const { params, body, within } = request;
  const { phase } = body;
  const before = await findOwnRestore(context, request);
  const state = context.state.get();
  if (phase === undefined && before.release && hasBegun(before) && !before.isReverted) {
    await commit(context, planEnd(state, before, context.clock.now()), request);
    return before;
  }
  const stops = phase === "saving" || phase === "dumping" || phase === "replacing";
  if (stops && !hasBegun(before)) {
    requireUnblocked(context, before.data, { stops: false });
    requireCurrentPlan(state, before);
  }
  // A CLI of 0.6 knows only the migrations of the first plan.
  const hasMigrations = before.migrations.some(({ isEarly }) => !isEarly);
  if (phase === "ending" && before.phase === "starting" && hasMigrations)
    throw new ApiError("conflict", `The migrations of ${params.volume} have not run again.`);
  const replans = stops || phase === "migrating";
  const restore: Restore = {
    ...(replans ? replanServices(state, before, within) : before),
    phase: phase ?? before.phase,
    ...(phase === "reverting" && { isReverted: true }),
    data: before.data.map((data) => withResults(data, body)),
  };
  const unsaved = restore.data.find((data) => isDeletedFirst(restore, data) && !data.savedAs);
  if (phase === "replacing" && unsaved !== undefined)
    throw new ApiError("conflict", `The present data of ${unsaved.volume} is not backed up yet.`);
  return await record(
    context,
    { restore, ...(phase === undefined && { hasEnded: true }) },
    request,
  );
}

function withResults(
  data: RestoredData,
  { kept, saved }: RouteRequest<"advanceRestore">["body"],
): RestoredData {
  const backup = saved?.find(({ volume, node }) => volume === data.volume && node === data.node);
  return {
    ...data,
    ...(kept && data.group === kept.group && { keptSnapshot: kept.snapshot }),
    ...(backup && { savedAs: { repository: backup.repository, id: backup.id } }),
  };
}

export async function* runRestoreStep(
  context: BackupContext,
  request: StepRequest,
): AsyncGenerator<BackupStep> {
  const { body, author, signal } = request;
  const { step, position } = body;
  const restore = await findOwnRestore(context, request);
  const data = restore.data[position];
  if (data === undefined)
    throw new ApiError("invalid", `The restore has no volume at position ${position}.`);
  const { volume } = data;
  if (isAbandoned(data)) {
    if (step === "replace") await abandonLostData(context, data, request);
    return yield { step: "done", volume, node: data.node };
  }
  const node = findNodeOf(context.state.get(), data);
  if (node === undefined) {
    // The node was removed, and the files have gone with it.
    if (step === "revert" || step === "discard")
      return yield { step: "done", volume, node: data.node };
    throw new ApiError("conflict", `${data.node} was removed during the restore of ${volume}.`);
  }
  const source = await findStepSource(context, request, { restore, data, node });
  const { id, attempt } = restore;
  yield* context.backups.runStep(
    node.id,
    { id, attempt, position, step, source, author },
    { signal },
  );
}

async function abandonLostData(
  { state, submit }: BackupContext,
  { volume, node }: RestoredData,
  { author, signal }: CallerContext,
): Promise<void> {
  const nodes = locationsOfData(state.get(), volume)
    .filter((location) => location.lost && locationNodeName(state.get(), location) === node)
    .map(({ nodeId }) => nodeId);
  if (nodes.length === 0) return;
  const name = recordNameOf(state.get(), volume);
  const outcome = await submit({ kind: "reset_storage", name, nodes }, { author, signal });
  if (outcome.kind === "rejected") throw rejectionError(outcome);
}

/** The restore of a snapshot makes the node that has it the primary. */
function findNodeOf(state: ClusterState, { node, group }: RestoredData) {
  const primary = group === undefined ? undefined : state.volumeGroups?.get(group)?.primary;
  return state.nodes.values().find(({ id, name }) => (primary ? id === primary : name === node));
}

async function findOwnRestore(
  context: BackupContext,
  { params, body, signal }: RouteRequest<"advanceRestore"> | StepRequest,
): Promise<Restore> {
  await context.catchUp({ signal });
  const restore = findRestoreRecord(context.state.get(), params.volume);
  if (restore?.attempt === body.attempt) return restore;
  const other = restore?.author ? `Another command, by ${restore.author},` : "Another command";
  const action = restore === undefined ? "ended" : "taken over";
  throw new ApiError("conflict", `${other} has ${action} the restore of ${params.volume}.`, {
    reason: "restore_superseded",
  });
}

/** Returns the record as `apply` has left it, which decides, for example, what stays stopped. */
async function record(
  context: BackupContext,
  change: Pick<RestoreCommand, "restore" | "hasEnded" | "isTakeover">,
  caller: CallerContext,
): Promise<Restore> {
  const { state, clock } = context;
  const { restore, hasEnded } = change;
  const { author: _author, isServer: _isServer, ...of06 } = restore;
  const known =
    clusterVersionOf(state.get()) >= authorAndServerMinVersion
      ? change
      : { restore: of06, ...(hasEnded && { hasEnded }) };
  await commit(context, { kind: "record_restore", ...known, nowMs: clock.now() }, caller);
  const isOwn = ({ id, attempt }: Restore) => id === restore.id && attempt === restore.attempt;
  return state.get().restores?.find(isOwn) ?? restore;
}

async function commit(
  { submit, state }: BackupContext,
  command: Command,
  { author, signal }: CallerContext,
): Promise<void> {
  const outcome = await submit(command, { author, signal });
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  await whenCell(state, ({ index }) => index >= outcome.index, { signal });
}
