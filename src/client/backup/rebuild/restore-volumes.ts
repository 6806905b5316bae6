// Has the cluster load the planned backups, once its storage records are restored.

import type { ApiClient } from "../../../api/client/client.ts";
import type { RouteInput } from "../../../api/contract/routes.ts";
import { describeUnloadedDump, needsDump } from "../../../features/backups/volume-snapshot.ts";
import { messageOf } from "../../../lib/index.ts";
import { formatDuration } from "../../../lib/units.ts";
import { perNodeSlot } from "../../../model/state/index.ts";
import type { RestoreContext } from "../context.ts";
import { awaitsRestore, findEnclosing, findTiedData, type PlannedData } from "../plan-volumes.ts";
import type { Source } from "./find-repositories.ts";

type Context = RestoreContext & { readonly client: Pick<ApiClient, "stream"> };
type Plan = {
  readonly data: readonly PlannedData[];
  readonly sources: ReadonlyMap<string, Source>;
};
type Report = (text: string) => void;
type Request = Pick<RouteInput<"restoreVolumeBackup">, "params" | "body">;

/**
 * Restores a database and loads its dump, or with `onlyContinue` ends an interrupted attempt at that.
 * Returns false if it has done nothing.
 */
export type RestoreDatabase = (
  request: Request,
  options: { readonly onlyContinue: boolean },
) => Promise<boolean>;

const progressIntervalMs = 30_000;

/**
 * Loads the data whose record has outlived its files. Call it before the services are restored,
 * which would start on an emptied directory. Returns the data that is left out.
 */
export async function restoreMissingData(
  context: Context,
  plan: Plan,
): Promise<readonly PlannedData[]> {
  const missing = plan.data.filter(({ target }) => target === "missing");
  const { load = [], left = [] } = Object.groupBy(missing, ({ backup }) =>
    backup ? "load" : "left",
  );
  return [...left, ...(await loadAll(context, plan, load))];
}

/** Loads the data that the restored records wait for. Returns the data that is left out. */
export async function restoreVolumes(
  context: Context,
  plan: Plan,
  restoreDatabase: RestoreDatabase,
): Promise<readonly PlannedData[]> {
  const locationsOf = await fetchLocations(context);
  const { load = [], left = [] } = Object.groupBy(plan.data, (data) => {
    const { name, location, target, backup, hadBackup } = data;
    if (awaitsRestore(locationsOf(name), location)) return backup ? "load" : "left";
    if (target === "present" || target === "missing" || target === "unconfirmed") return "done";
    // It was found on its host, or restored by an earlier run, and may have newer writes.
    const isThere = target === "vacant" && locationsOf(name).length > 0;
    return !isThere && (backup || hadBackup) ? "left" : "done";
  });
  // A database starts to load its dump, so it needs all other data first.
  const dumps = plan.data.filter((data) => hasDump(data) && !left.includes(data));
  const failed = await loadAll(
    context,
    plan,
    load.filter((data) => !dumps.includes(data)),
  );
  for (const data of dumps) {
    try {
      await loadDump(context, plan, { data, isAwaited: load.includes(data), restoreDatabase });
    } catch (error) {
      context.signal.throwIfAborted();
      failed.push({ ...data, problem: messageOf(error) });
    }
  }
  return [...left, ...failed];
}

function hasDump({ backup, within }: PlannedData): boolean {
  return backup !== undefined && within === undefined && needsDump(backup);
}

type Dump = {
  readonly data: PlannedData;
  /** The dump's files are not restored yet. */
  readonly isAwaited: boolean;
  readonly restoreDatabase: RestoreDatabase;
};

/** Data that was present keeps its later writes, unless an earlier run has left it half restored. */
async function loadDump(context: Context, plan: Plan, { data, isAwaited, restoreDatabase }: Dump) {
  const report = (text: string) => context.note(`${data.name}: ${text}\n`);
  const isNeeded = isAwaited || data.target === "missing";
  const request = isAwaited ? await locate(context, plan, data) : toRequest(plan, data);
  if (await restoreDatabase(request, { onlyContinue: !isNeeded })) return report("restored");
  if (isAwaited) await download(context, request, report);
  if (isNeeded && data.backup) report(`warning: ${describeUnloadedDump(data.backup, data.name)}`);
}

/** One at a time, so that each volume can go beside those that it is tied to. Returns the failures. */
async function loadAll(context: Context, plan: Plan, load: readonly PlannedData[]) {
  const { signal, note } = context;
  const failed: PlannedData[] = [];
  for (const [i, data] of load.entries()) {
    const report = (text: string) => note(`[${i + 1}/${load.length}] ${data.name}: ${text}\n`);
    try {
      await restoreData(context, plan, data, report);
      report("restored");
    } catch (error) {
      signal.throwIfAborted();
      report("failed");
      failed.push({ ...data, problem: messageOf(error) });
    }
  }
  return failed;
}

async function fetchLocations({ client, signal }: Context) {
  const { storage } = await client.call("backup", { signal });
  const byName = new Map(storage.map(({ name, locations }) => [name, locations]));
  return (name: string) => byName.get(name) ?? [];
}

/** The node that has some of this data already. */
async function findNodeOf(context: Context, candidates: readonly PlannedData[]) {
  if (candidates.length === 0) return undefined;
  const locationsOf = await fetchLocations(context);
  const [found] = candidates.flatMap(({ name, backup }) =>
    locationsOf(name).filter(
      (known) => backup && !known.lost && known.backup?.lineage === backup.lineage,
    ),
  );
  return found?.nodeName;
}

async function restoreData(context: Context, plan: Plan, data: PlannedData, report: Report) {
  const { client, signal } = context;
  const { name, location, within } = data;
  const request = await locate(context, plan, data);
  const { node } = request.body;
  if (within === undefined || node === undefined) return await download(context, request, report);
  const locationsOf = await fetchLocations(context);
  if (awaitsRestore(locationsOf(name), location)) {
    await client.call("adoptStorage", { body: { name, node, from: location.nodeId }, signal });
  }
}

function toRequest(plan: Plan, { name, location, backup }: PlannedData): Request {
  const lineage = name.startsWith("/") ? backup?.lineage : undefined;
  const body = { ...plan.sources.get(name), id: backup?.id, replica: backup?.replica, lineage };
  return { params: { volume: location.source ?? name }, body };
}

/** The request, with the node that the data has to be on. */
async function locate(context: Context, plan: Plan, data: PlannedData): Promise<Request> {
  const { params, body } = toRequest(plan, data);
  const { location } = data;
  const outer = findEnclosing(data, plan.data);
  if (outer === undefined) {
    const fixedNode = location.slot === perNodeSlot ? location.nodeName : data.targetNode;
    const node = fixedNode ?? (await findNodeOf(context, findTiedData(data, plan.data)));
    return { params, body: { ...body, node } };
  }
  const node = await findNodeOf(context, [outer]);
  if (node === undefined) throw new Error(`It is inside ${outer.name}, which is not restored.`);
  // The request replaces only files that this run has put there.
  const replace = outer.target === "vacant" || outer.target === "missing";
  return { params, body: { ...body, node, replace } };
}

async function download(
  { client, signal, now }: Context,
  request: Request,
  report: Report,
): Promise<void> {
  const startMs = now();
  using _progress = setInterval(
    () => report(`still downloading after ${formatDuration(now() - startMs)}`),
    progressIntervalMs,
  );
  let last: string | undefined;
  for await (const { step, node, warning } of client.stream("restoreVolumeBackup", {
    ...request,
    signal,
  })) {
    if (step === "chosen") report(`downloading to ${node}`);
    if (warning) report(`warning: ${warning}`);
    last = step;
  }
  if (last !== "done") throw new Error("The connection ended early. See: skein status");
}
