// Implements `skein restore --from`, which rebuilds a cluster from its off-site backups.

import { requiredKeys } from "../../../features/backups/credentials.ts";
import { Repository } from "../../../features/backups/io/repository.ts";
import { allServices } from "../../../features/cluster-backup/io/attachments.ts";
import { findUnplaceable } from "../../../features/cluster-backup/io/rebuild/check-placement.ts";
import {
  readState,
  type SavedState,
} from "../../../features/cluster-backup/io/rebuild/read-state.ts";
import { prepareAttachments } from "../../../features/cluster-backup/io/rebuild/restore-attachments.ts";
import { prepareVolumes } from "../../../features/cluster-backup/io/rebuild/restore-volumes.ts";
import { describeRemedies } from "../../../features/cluster-backup/io/state/restore-storage.ts";
import type { PlannedData } from "../../../features/cluster-backup/plan-volumes.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { systemClock } from "../../../lib/io/system.ts";
import { findBackupGap } from "../../../model/state/backups/cluster-backup-warnings.ts";
import { perNodeSlot, serviceKeyOf } from "../../../model/state/index.ts";
import { readRepositorySecret } from "../../backup/repository-secret.ts";
import { prepareRestore } from "../../backup/restore-state.ts";
import { parseRestoreTime } from "../../output/parse-time.ts";
import { followNamespaces } from "../../rollout/follow-namespaces.ts";
import { askHidden } from "../../session/ask-hidden.ts";
import { CliError } from "../../session/cli-error.ts";
import { type Session, show } from "../../session/session.ts";

type Flags = {
  readonly from: string;
  readonly secretFile?: string;
  readonly cluster?: string;
  readonly at?: string;
  readonly dryRun?: boolean;
  readonly force?: boolean;
  readonly detach?: boolean;
};

/** Every step skips what is already there, so the command can be repeated. */
export async function rebuild(session: Session, flags: Flags): Promise<void> {
  const { client, signal, note } = session;
  const { saved, point, attachments, volumes, state } = await prepare(session, flags);
  if (flags.dryRun) {
    const data = volumes.data.map(({ location, ...rest }) => ({
      ...rest,
      node: location.nodeName,
    }));
    return show(
      session,
      { ...point, data },
      () => "The checks have passed. Nothing was changed.\n",
    );
  }
  const body = { kind: "restore", from: point, spec: saved.spec } as const;
  const clusterBackup = await client.call("updateClusterBackup", { body, signal });
  await attachments.storeImages();
  const changes = await state.store({ loadsData: true });
  const left = await volumes.store();
  try {
    for (const each of left) note(describeLeft(each));
    const services = new Set<string>(allServices(saved.content).map(serviceKeyOf));
    const needed = left.filter(
      ({ backup, location }) => backup || location.users.some((key) => services.has(key)),
    );
    if (needed.length > 0)
      throw new CliError(
        "failed",
        `The cluster is restored, except for ${[...new Set(needed.map(({ name }) => name))].join(", ")}. Services that use this data wait for the steps above.`,
      );
    if (!flags.detach) await followNamespaces(session, changes);
  } finally {
    const gap = findBackupGap({ clusterBackup });
    if (gap) note(`warning: ${gap.message}\n`);
  }
}

/** Reads and checks everything, and changes nothing. */
async function prepare(session: Session, flags: Flags) {
  const { client, signal, note } = session;
  const selection = await selectBackup(session, flags);
  const given = { from: flags.from, credentials: await readCredentials(session, flags) };
  const repository = new Repository({
    address: given.from,
    secret: given.credentials,
    clock: systemClock,
  });
  const saved = await readState(session, repository, selection);
  const { cluster, name, id, atMs } = saved.snapshot;
  note(`Cluster ${cluster} (${name}): backup ${id} of ${formatIsoTime(atMs)}\n`);
  const volumes = await prepareVolumes(session, saved, { given, untilMs: selection.untilMs });
  for (const each of volumes.data) note(describePlan(each));
  const attachments = await prepareAttachments(session, saved);
  const nodes = await client.call("listNodes", { signal });
  const body = {
    repositories: volumes.repositories,
    needsPools: saved.content.groups !== undefined,
  };
  const problems = [
    ...(await client.call("checkBackupSupport", { body, signal })).problems,
    ...findUnplaceable(allServices(saved.content), nodes),
    ...attachments.problems,
    ...volumes.problems,
  ];
  if (problems.length > 0 && !flags.force)
    throw new CliError(
      "conflict",
      `${problems.join("\n")}\nNothing was changed. To restore the rest, add --force.`,
    );
  const content = {
    ...saved.content,
    services: holdGlobalServices(saved, volumes.data),
    storage: volumes.storage,
    pieces: attachments.pieces,
  };
  const state = await prepareRestore(session, content, saved.seed);
  for (const each of problems) note(`warning: ${each}\n`);
  // The clock of a new host may be behind.
  const untilMs =
    selection.untilMs ??
    Math.max(session.now(), atMs, ...volumes.data.map(({ backup }) => backup?.atMs ?? 0));
  return { saved, point: { cluster, id, untilMs }, attachments, volumes, state };
}

/** A repeated restore keeps to its first choice, even if the original cluster has written more. */
async function selectBackup({ client, signal, note, now }: Session, { at, cluster }: Flags) {
  const untilMs = at === undefined ? undefined : parseRestoreTime(at, now());
  const { restoredFrom, isPaused } = await client.call("getClusterBackup", { signal });
  if (restoredFrom === undefined) return { cluster, untilMs };
  if (untilMs !== undefined && untilMs !== restoredFrom.untilMs)
    throw new CliError(
      "conflict",
      `This cluster's restore is as of ${formatIsoTime(restoredFrom.untilMs)}. To continue it, leave out --at. For another time, restore into a new cluster.`,
    );
  if (isPaused) note("Continuing the earlier restore.\n");
  return { ...restoredFrom, cluster: cluster ?? restoredFrom.cluster };
}

async function readCredentials(session: Session, { from, secretFile }: Flags): Promise<string> {
  if (secretFile !== undefined) return await readRepositorySecret(session, secretFile);
  // A private key has several lines.
  if (session.ask === undefined || from.startsWith("sftp:"))
    throw new CliError(
      "usage",
      "The repository's secret is missing. Add --secret-file FILE, with - for standard input.",
    );
  const lines = await Array.fromAsync(requiredKeys(from), async (key) => {
    const value = (await askHidden(session, `${key}: `, "Cancelled. Nothing was changed.")).trim();
    const quote = ['"', "'"].find((each) => !value.includes(each)) ?? "";
    return `${key}=${quote}${value}${quote}`;
  });
  return lines.join("\n");
}

/** A global service never waits for data, so one that has a backup is restored as stopped. */
function holdGlobalServices({ content }: SavedState, data: readonly PlannedData[]) {
  const held = new Set(
    data.flatMap(({ location, backup }) =>
      backup && location.slot === perNodeSlot ? location.users : [],
    ),
  );
  return content.services.map((spec) =>
    held.has(serviceKeyOf(spec)) ? { ...spec, isStopped: true as const } : spec,
  );
}

function describePlan({ name, location, backup, problem, warning }: PlannedData): string {
  const effect = location.slot === perNodeSlot ? " Its global service starts without it." : "";
  const source = backup
    ? `backup ${backup.id} of ${formatIsoTime(backup.atMs)}`
    : `no data. ${problem}${effect}`;
  return `  ${name} from ${location.nodeName}: ${source}${warning ? `; ${warning}` : ""}\n`;
}

function describeLeft({ name, location, backup, problem }: PlannedData): string {
  const subject = `warning: ${name} from ${location.nodeName} is not restored.`;
  const other = location.backup?.success
    ? `  To load a backup from ${location.backup.repository}, see: skein volume restore --help\n`
    : "";
  if (backup === undefined) return `${subject} ${problem}\n${other}${describeRemedies(name)}`;
  if (problem !== undefined) return `${subject} ${problem}\n  Fix this, then repeat the command.\n`;
  return `${subject} Its global service is stopped. Restore backup ${backup.id} on a node of your choice, then start it. See: skein volume restore --help\n`;
}
