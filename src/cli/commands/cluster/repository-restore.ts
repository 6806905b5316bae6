// The steps that the restore of a whole cluster and of one namespace have in common.

import { allServices } from "../../../client/backup/attachments.ts";
import type { BackupContent } from "../../../client/backup/backup-format.ts";
import type { PlannedData, SavedRecord } from "../../../client/backup/plan-volumes.ts";
import { findUnplaceable } from "../../../client/backup/rebuild/check-placement.ts";
import type { Source } from "../../../client/backup/rebuild/find-repositories.ts";
import { prepareVolumes } from "../../../client/backup/rebuild/prepare-volumes.ts";
import type { SavedState } from "../../../client/backup/rebuild/read-state.ts";
import { prepareAttachments } from "../../../client/backup/rebuild/restore-attachments.ts";
import {
  restoreMissingData,
  restoreVolumes,
} from "../../../client/backup/rebuild/restore-volumes.ts";
import { describeFutureDates } from "../../../features/backups/order.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { serviceKeyOf } from "../../../model/state/index.ts";
import {
  describeLeft,
  describeOccupied,
  describePlan,
  describeSharedLeft,
  describeSharedPlan,
  describeUnrecorded,
} from "../../backup/format-restore.ts";
import type { RepositoryFlags } from "../../backup/repository-secret.ts";
import { prepareRestore } from "../../backup/restore-state.ts";
import { CliError } from "../../session/cli-error.ts";
import { type Session, show } from "../../session/session.ts";
import { restoreInRebuild } from "../storage/restore/restore-data.ts";

export type RestoreFlags = RepositoryFlags & {
  readonly cluster?: string;
  readonly at?: string;
  readonly dryRun?: boolean;
  readonly force?: boolean;
  readonly detach?: boolean;
};

type Request = {
  readonly saved: SavedState;
  /** All of the saved state, or the part of `namespace`. */
  readonly content: BackupContent;
  readonly namespace?: string;
  readonly given: Source;
  readonly untilMs: number | undefined;
  /** Further reasons to stop without `--force`. */
  readonly problems?: readonly string[];
  /** Says that the cluster has recorded a later state than the repository has. */
  readonly stateShortfall?: string | undefined;
};

type Volumes = Awaited<ReturnType<typeof prepareVolumes>>;
type Plan = Awaited<ReturnType<typeof planRestore>>;

/** Reads and checks everything, prints the plan, and changes nothing. */
export async function planRestore(session: Session, request: Request, flags: RestoreFlags) {
  const { client, signal, note } = session;
  const { saved, content } = request;
  const { cluster, name, id, atMs } = saved.snapshot;
  note(`Cluster ${cluster} (${name}): backup ${id} of ${formatIsoTime(atMs)}\n`);
  const future = describeFutureDates(saved.series);
  if (future) note(`warning: ${future}\n`);
  const nodes = await client.call("listNodes", { signal });
  const { storage } = await client.call("backup", { signal });
  const target = { storage, nodes, disks: await inspectDisks(session, content, storage) };
  const volumes = await prepareVolumes(saved, { ...request, target }, session);
  for (const data of volumes.data) note(describePlan(data));
  for (const backup of volumes.sharedBackups) note(describeSharedPlan(backup));
  const attachments = await prepareAttachments(session, { ...saved, content });
  const shortfalls = flags.at === undefined ? listShortfalls(request, volumes) : [];
  const problems = [
    ...(request.problems ?? []),
    ...(await checkNodes(session, saved, volumes)),
    ...findUnplaceable(allServices(content), nodes),
    ...attachments.problems,
    ...volumes.problems,
    ...volumes.data
      .filter(({ target, backup }) => target === "other" && backup)
      .map(describeOccupied),
    ...shortfalls,
  ];
  if (problems.length > 0 && !flags.force)
    throw new CliError(
      "conflict",
      `${problems.join("\n")}\nNothing was changed. To restore the rest, add --force.`,
    );
  const restorable = {
    ...content,
    services: holdGlobalServices(content, volumes.data),
    storage: volumes.storage,
    pieces: attachments.pieces,
  };
  const state = await prepareRestore(session, restorable, saved.seed);
  for (const problem of new Set([...problems, ...volumes.unreadable]))
    note(`warning: ${problem}\n`);
  // The clock of a new host may be behind.
  const untilMs =
    request.untilMs ??
    Math.max(session.now(), atMs, ...volumes.data.map(({ backup }) => backup?.atMs ?? 0));
  return { ...request, point: { cluster, id, untilMs }, attachments, volumes, state, shortfalls };
}

/** Asks the nodes about the saved data of which the cluster has a record. */
async function inspectDisks(
  { client, signal }: Session,
  { storage: saved = [] }: BackupContent,
  recorded: readonly SavedRecord[],
) {
  const batchSize = 200;
  const known = new Set(recorded.map(({ name }) => name));
  const names = saved.map(({ name }) => name).filter((name) => known.has(name));
  const disks = [];
  for (let start = 0; start < names.length; start += batchSize) {
    const body = { names: names.slice(start, start + batchSize) };
    disks.push(...(await client.call("inspectData", { body, signal })).data);
  }
  return disks;
}

/** The signs that later backups were taken than those in the plan. An unreadable one may be any. */
function listShortfalls(
  { namespace, stateShortfall }: Request,
  volumes: Volumes,
): readonly string[] {
  const older = volumes.data.flatMap(({ target, shortfall }) =>
    target === "vacant" || target === "missing" ? (shortfall ?? []) : [],
  );
  // A namespace may come from an earlier state, which need not know all later data.
  const unrecorded = namespace === undefined ? volumes.unrecorded.map(describeUnrecorded) : [];
  return [...volumes.unreadable, ...older, ...unrecorded].concat(stateShortfall ?? []);
}

async function checkNodes(
  { client, signal }: Session,
  saved: SavedState,
  { sources, data }: Volumes,
) {
  const pooled = new Set(saved.content.groups?.flatMap(({ volumes }) => volumes));
  const body = {
    repositories: [...new Set(sources.values().map(({ from }) => from))],
    needsPools: data.some(({ name }) => pooled.has(name)),
  };
  return (await client.call("checkBackupSupport", { body, signal })).problems;
}

/** A global service waits only for the data of existing nodes, so any other keeps it stopped. */
function holdGlobalServices({ services }: BackupContent, data: readonly PlannedData[]) {
  const held = new Set(
    data.flatMap(({ location, backup, target }) =>
      backup && target === "no_node" ? location.users : [],
    ),
  );
  return services.map((spec) =>
    held.has(serviceKeyOf(spec)) ? { ...spec, isStopped: true as const } : spec,
  );
}

/** A service waits for a directory that is gone, but would start on one that was emptied. */
function refuseEmptyStart(left: readonly PlannedData[]): void {
  const failed = left.filter(({ backup }) => backup !== undefined);
  if (failed.length === 0) return;
  throw new CliError("failed", `${failed.map(describeLeft).join("")}No service was restored.`);
}

/** Fails as the restore would if a backup is missing, so that a script can watch for that. */
export function showDryRun(
  session: Session,
  { point, volumes, shortfalls }: Plan,
  extra = {},
): void {
  const data = volumes.data.map(({ location, ...rest }) => ({ ...rest, node: location.nodeName }));
  const isIncomplete =
    shortfalls.length > 0 ||
    data.some(
      ({ hadBackup, target }) => (hadBackup && target !== "present") || target === "unconfirmed",
    );
  const verdict = isIncomplete ? "Some backups would not be restored." : "The checks have passed.";
  show(session, { ...point, data, ...extra }, () => `${verdict} Nothing was changed.\n`);
  if (isIncomplete) session.setExitCode(1);
}

/**
 * Every step skips what is already there, so it can be repeated. Returns the changes to follow.
 *
 * @throws CliError if data that has a backup or a service is missing, or may be older than it was
 */
export async function runRestore(session: Session, plan: Plan) {
  const { content, namespace, shortfalls } = plan;
  await plan.attachments.storeImages();
  const stillMissing = await restoreMissingData(session, plan.volumes);
  refuseEmptyStart(stillMissing);
  const changes = await plan.state.store({ loadsData: true });
  const left = [
    ...stillMissing,
    ...(await restoreVolumes(session, plan.volumes, restoreInRebuild(session))),
  ];
  for (const data of left) session.note(describeLeft(data));
  const { sharedBackups } = plan.volumes;
  for (const backup of sharedBackups) session.note(describeSharedLeft(backup));
  const services = new Set<string>(allServices(content).map(serviceKeyOf));
  const missing = left.filter(
    ({ backup, hadBackup, location }) =>
      backup || hadBackup || location.users.some((key) => services.has(key)),
  );
  const subject = namespace === undefined ? "The cluster" : `Namespace ${namespace}`;
  const names = new Set([
    ...missing.map(({ name }) => name),
    ...sharedBackups.map(({ volume }) => volume),
  ]);
  const failures = [
    names.size > 0 &&
      `${subject} is restored, except for ${[...names].join(", ")}. See the steps above.`,
    shortfalls.length > 0 && `${subject} is restored, but may lack its last backups:`,
    ...shortfalls,
  ].filter(Boolean);
  if (failures.length > 0) throw new CliError("failed", failures.join("\n"));
  return changes;
}
