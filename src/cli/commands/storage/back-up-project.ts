// Implements `skein volume backup`.

import type { BackupStep } from "../../../api/contract/storage/volume-backups.ts";
import { escapeControls } from "../../../lib/escape-controls.ts";
import { formatBytes } from "../../../lib/units.ts";
import { followBackup } from "../../backup/follow-backup.ts";
import { type NamedData, resolveData } from "../../session/resolve-data.ts";
import { type Session, show } from "../../session/session.ts";
import { listKnownVolumes } from "./volume.ts";
import { waitUntilRunning } from "./volume-transfer.ts";

type Flags = { readonly node?: string; readonly init?: boolean; readonly detach?: boolean };

export async function backUpProject(
  session: Session,
  text: string,
  { node, init, detach }: Flags,
): Promise<void> {
  const { client, signal } = session;
  const named = await resolveData(session, text, await listKnownVolumes(session));
  const volume = await chooseVolume(session, named);
  const body = { node, init, ...(named.kind !== "volume" && { project: true }) };
  const steps: BackupStep[] = [];
  try {
    const stream = client.stream("backupVolume", { params: { volume }, body, signal });
    for await (const step of followBackup(session, stream)) steps.push(step);
  } catch (error) {
    // What was stored is a backup all the same, and the error names what it lacks.
    if (steps.some(({ backup }) => backup)) showBackups(session, steps, volume);
    throw error;
  }
  showBackups(session, steps, volume);
  for (const { step, warning = "" } of steps)
    if (step === "failed") session.note(`warning: ${escapeControls(warning)}\n`);
  const stopped = steps.flatMap(({ services = [] }) => services);
  if (!detach) await waitUntilRunning(session, stopped);
}

/** A volume that the project owns stands for it. */
async function chooseVolume({ client, signal }: Session, { kind, name, volumes }: NamedData) {
  if (kind === "volume") return name;
  const records = await client.call("listStorage", { signal });
  const [namespace] = name.split("/");
  const owned = records.find((each) => each.namespace === namespace && volumes.includes(each.name));
  return owned?.name ?? volumes[0] ?? name;
}

function showBackups(session: Session, steps: readonly BackupStep[], first: string): void {
  const backups = steps
    .flatMap(({ backup, node, repository, bytes = 0 }) =>
      backup ? { ...backup, node, repository, bytes } : [],
    )
    .sort((a, b) => Number(b.volume === first) - Number(a.volume === first));
  const missing = steps.flatMap(({ step, volume, node }) =>
    step === "failed" ? { volume, node } : [],
  );
  const lines = backups.map(
    (each) =>
      `backed up ${each.volume} from ${each.node} (${formatBytes(each.bytes)}) to ${each.repository} as ${each.id}${each.command?.dump ? `, with the dump ${each.command.dump}` : ""}\n`,
  );
  show(session, { backups, missing }, () => lines.join(""));
  for (const { volume, command } of backups) {
    if (command?.limit) session.note(`The dump of ${volume}: ${escapeControls(command.limit)}\n`);
  }
  const live = backups.filter(
    (each) => each.method === "live" && !each.command && !each.consistency,
  );
  if (live.length > 0)
    session.note(
      `warning: the tasks of ${listVolumes(live)} were not stopped, so the files may be inconsistent. To prevent that, see: skein backup --status\n`,
    );
  if (missing.length > 0)
    session.note(`warning: the backup is partial, since it lacks ${listVolumes(missing)}\n`);
}

function listVolumes(parts: readonly { readonly volume: string }[]): string {
  return [...new Set(parts.map(({ volume }) => volume))].join(", ");
}
