// Implements `skein volume restore` from a snapshot.

import type {
  ProtectedVolumeView,
  SnapshotView,
} from "../../../../api/contract/storage/replication.ts";
import { followOperation } from "../../../../client/restore/follow-operation.ts";
import { withProgress } from "../../../../client/restore/volume-progress.ts";
import { parseAtFlag } from "../../../output/parse-time.ts";
import { CliError } from "../../../session/cli-error.ts";
import { confirm } from "../../../session/confirm.ts";
import { type Session, show } from "../../../session/session.ts";
import { abortRestore, requestPlan, restoreData } from "../restore/restore-data.ts";
import { restoreProject } from "../restore/restore-project.ts";
import { type RestoreFlags, readBackupSource, restoreFromBackup } from "../volume-backup.ts";
import { waitUntilRunning } from "../volume-transfer.ts";
import { chooseSnapshotById, chooseSnapshotByTime, describeSnapshot } from "./choose-snapshot.ts";
import { resolveProtectedData } from "./find-protected.ts";
import { formatGroup } from "./format-protection.ts";
import { fetchSnapshots } from "./snapshots.ts";

/** `skein volume restore VOLUME` */
export async function restoreVolume(
  session: Session,
  text: string,
  flags: RestoreFlags,
): Promise<void> {
  const { named, isGroup, volume, view, hasOnlyBackups } = await resolveProtectedData(
    session,
    text,
  );
  if (isGroup) return await restoreProject(session, named, flags);
  const { secret, secretFile, node, replica, replace, snapshot: id = "" } = flags;
  if (flags.abort) return await abortRestore(session, flags.as ?? volume);
  const isBackupId = /^[\da-f]{8,}$/.test(id);
  if (flags.from !== undefined || isBackupId)
    return await restoreFromBackup(session, { volume, records: named.records }, flags);
  const source = await readBackupSource(session, flags);
  const atMs = flags.at === undefined ? undefined : parseAtFlag(flags.at, session.now());
  // Only the snapshot that a time or `diverged` selects shows whether the command is a repetition.
  const mayContinue = atMs === undefined && id !== "diverged";
  const body = { onlyContinue: true, as: flags.as, id: flags.snapshot };
  if (mayContinue && (await restoreData(session, { volume, source, body }, flags))) return;
  if (secret ?? secretFile ?? node ?? replica ?? replace ?? flags.deleteFirst ?? hasOnlyBackups)
    throw new CliError("usage", `To restore ${volume} from an off-site backup, add --from backup.`);
  if ((flags.at === undefined) === (flags.snapshot === undefined)) {
    throw new CliError(
      "usage",
      `Give either --at TIME or --snapshot ID. See: skein volume snapshots ${volume}`,
    );
  }
  const nowMs = session.now();
  const choices = { volume, snapshots: await fetchSnapshots(session, volume), nowMs };
  const snapshot =
    atMs === undefined ? chooseSnapshotById(choices, id) : chooseSnapshotByTime(choices, atMs);
  if (flags.as !== undefined) return await copySnapshot(session, volume, snapshot, flags.as);
  if (view === undefined) throw new CliError("conflict", `${volume} has just changed. Try again.`);
  const snapshots = await chooseForMembers(session, volume, snapshot);
  const conclude = async () => {
    const undo = await findUndoSnapshot(session, volume, choices.snapshots);
    const fields = { volumes: [volume, ...view.groupedWith], snapshot, undo: undo ?? null };
    return { fields, note: describeUndo(volume, undo) };
  };
  const request = { volume, source, body: { snapshots }, conclude };
  if (snapshots && (await restoreData(session, request, flags))) return;
  await restoreInPlace(session, view, { snapshot, known: choices.snapshots }, flags);
}

/** Each other member of a store gets its snapshot that is closest in time. Undefined for plain files. */
async function chooseForMembers(session: Session, volume: string, snapshot: SnapshotView) {
  const atMs = Date.parse(snapshot.at);
  const snapshots = [{ volume, id: snapshot.id, atMs }];
  const { restore } = await requestPlan(session, volume, { snapshots, dryRun: true });
  for (const { volume: peer } of restore?.data.slice(1) ?? []) {
    const distanceOf = ({ at }: SnapshotView) => Math.abs(Date.parse(at) - atMs);
    const [closest] = (await fetchSnapshots(session, peer))
      .filter(({ isAbandoned }) => snapshot.isAbandoned || !isAbandoned)
      .sort((a, b) => distanceOf(a) - distanceOf(b));
    if (closest) snapshots.push({ volume: peer, id: closest.id, atMs: Date.parse(closest.at) });
  }
  return restore === null ? undefined : snapshots;
}

function describeUndo(volume: string, id: string | undefined): string {
  return id === undefined
    ? `if the data had changed since, a diverged snapshot undoes this. See: skein volume snapshots ${volume}\n`
    : `to undo this: skein volume restore ${volume} --snapshot ${id}\n`;
}

async function restoreInPlace(
  session: Session,
  before: ProtectedVolumeView,
  { snapshot, known }: { readonly snapshot: SnapshotView; readonly known: readonly SnapshotView[] },
  { yes, detach }: RestoreFlags,
): Promise<void> {
  const { client, signal } = session;
  const { name: volume, groupedWith, services } = before;
  const request = (dryRun: boolean) =>
    client.call("restoreVolume", {
      params: { volume },
      body: { snapshot: snapshot.id, dryRun },
      signal,
    });
  const { to } = await request(true);
  const preview = [
    `${volume} goes back to ${describeSnapshot(snapshot, session.now())}.`,
    groupedWith.length > 0 && `These volumes go back with it: ${groupedWith.join(", ")}.`,
    to !== before.primary && `The snapshot is on ${to}, which becomes the primary.`,
    services.length > 0 && `${services.join(", ")} will restart.`,
    "The present data is kept as a diverged snapshot.",
  ];
  session.note(`${preview.filter(Boolean).join("\n")}\n`);
  await confirm(session, { yes, question: "Restore it?" });
  const { operation = 0 } = await request(false);
  const view = await followOperation(session, { volume, kind: "restore", operation });
  const id = await findUndoSnapshot(session, volume, known);
  show(
    session,
    { volumes: [volume, ...groupedWith], node: view.primary, services, snapshot, undo: id ?? null },
    () => `restored ${formatGroup(view)} to snapshot ${snapshot.id} on ${view.primary}\n`,
  );
  session.note(describeUndo(volume, id));
  if (!detach) await waitUntilRunning(session, services);
}

/** The snapshot that has just diverged. A failure to list must not hide the restore's success. */
async function findUndoSnapshot(session: Session, volume: string, known: readonly SnapshotView[]) {
  const snapshots = await fetchSnapshots(session, volume).catch(() => []);
  const diverged = (list: readonly SnapshotView[]) =>
    list.filter(({ kind, isAbandoned }) => kind === "diverged" && isAbandoned).map(({ id }) => id);
  return diverged(snapshots).findLast((id) => !diverged(known).includes(id));
}

async function copySnapshot(
  session: Session,
  volume: string,
  snapshot: SnapshotView,
  name: string,
): Promise<void> {
  const [node = ""] = snapshot.nodes;
  const stream = session.client.stream("copySnapshot", {
    params: { volume, snapshot: snapshot.id },
    body: { volume: name, node },
    signal: session.signal,
  });
  await Array.fromAsync(withProgress(session, stream));
  show(
    session,
    { volume: name, node, snapshot },
    () =>
      `copied ${describeSnapshot(snapshot, session.now())} of ${volume} into the new volume ${name} on ${node}\n`,
  );
}
