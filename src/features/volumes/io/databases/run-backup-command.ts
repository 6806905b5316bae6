// Runs the command that precedes a volume's backup, and checks the dump that it writes.

import { runHook } from "../../../../agent/hooks.ts";
import { containerLabels } from "../../../../agent/runtime/index.ts";
import { isSandbox } from "../../../../agent/runtime/sandbox.ts";
import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import { TimeoutError } from "../../../../lib/async.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { durationLiteral } from "../../../../lib/units.ts";
import { defaultCommandTimeoutMs } from "../../../../model/spec/storage/protection-defaults.ts";
import type { BackupCommand } from "../../../../model/spec/storage/protection-spec.ts";
import {
  findCommandSite,
  findPrivilegeProblem,
  type MountingContainer,
} from "../../../../model/state/backups/backup-command.ts";
import { findDumpLimit } from "../../../../model/state/backups/database-tools/commands.ts";
import { tasksWithVolumes, templateOf } from "../../../../model/state/index.ts";
import { slotCount } from "../../../../model/state/volumes/storage-mounts.ts";
import { isEmptyDump, toCheckedArgv } from "../../pipefail.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import type { DataName } from "./live-data.ts";

/** @throws Error unless the command has succeeded, and has written its dump anew. */
export async function runBackupCommand(
  deps: VolumeDeps,
  member: DataName,
  command: BackupCommand,
  options: Abortable,
): Promise<NonNullable<BackupView["command"]>> {
  const { container, problem } = findCommandSite(deps.state.get(), member.name, command);
  if (container === undefined) throw new Error(`Its command cannot run. ${problem}`);
  return await runCommandAt(deps, { member, container, command }, options);
}

/** Like {@link runBackupCommand}, in a container that the caller has chosen. */
export async function runCommandAt(
  deps: VolumeDeps,
  site: Site,
  options: Abortable,
): Promise<NonNullable<BackupView["command"]>> {
  const { command } = site;
  const { id, place } = await findRunning(deps, site, options);
  const { task } = place;
  const { dump } = command;
  const { files } = deps.runtime;
  const earlier = dump ? await files?.stat(id, dump, options) : undefined;
  const limit = findDumpLimit(await execute(deps, { id, task, command }, options));
  let bytes: number | undefined;
  if (dump && files) {
    const written = await files.stat(id, dump, options);
    const isNew = written?.modifiedAt === undefined || written.modifiedAt !== earlier?.modifiedAt;
    if (written?.kind !== "file" || !isNew)
      throw new Error(
        `Its command in ${task} did not write the file ${dump}. Correct the command, or the path of its dump.`,
      );
    bytes = written.bytes;
    if (isEmptyDump(dump, bytes))
      throw new Error(`Its command in ${task} left the dump ${dump} empty. Correct the command.`);
  }
  return { ...place, ...(dump && { dump }), bytes, limit };
}

export type Site = {
  readonly member: DataName;
  readonly container: MountingContainer;
  readonly command: BackupCommand;
  /** Skein has written the command, so it may run in a container with access to its host. */
  readonly isOwn?: boolean;
};

/** Finds the container on this node, of a task that uses this replica of the data. */
export async function findRunning(
  deps: VolumeDeps,
  { member, container, command, isOwn }: Site,
  options: Abortable,
) {
  const all = await deps.runtime.list(options);
  const state = deps.state.get();
  const scope = { volumes: [member.name, member.volume], nodes: [deps.self] };
  const tasks = tasksWithVolumes(state, scope).filter(
    (task) => task.service === container.service && task.desired === "running" && !task.held,
  );
  for (const task of tasks.toReversed()) {
    const template = templateOf(state, task);
    const running = all.find((candidate) => {
      // The container of a single-container task has no name label.
      const label = candidate.labels[containerLabels.container] ?? container.name;
      const isMeant = candidate.taskId === task.id && label === container.name;
      return isMeant && !isSandbox(candidate) && candidate.state.kind === "running";
    });
    if (template === undefined || running === undefined) continue;
    const problem = isOwn ? undefined : findPrivilegeProblem(container, template, command);
    if (problem !== undefined) throw new Error(`Its command cannot run. ${problem}`);
    const { service, spec, name, isMain } = container;
    const label = slotCount(spec) > 1 ? `${service}.${task.slot}` : service;
    return { id: running.id, place: { task: label, ...(!isMain && { container: name }) } };
  }
  const { name, service: key } = container;
  throw new Error(
    `Its command cannot run, because the volume is in use but ${name} is not running. See: skein why ${key}`,
  );
}

async function execute(
  deps: VolumeDeps,
  { id, task, command }: { id: string; task: string; command: BackupCommand },
  { signal }: Abortable,
): Promise<string> {
  const { command: given, timeoutMs = defaultCommandTimeoutMs } = command;
  const argv = toCheckedArgv(given);
  try {
    const hook = { command: argv, environment: {} };
    return await runHook(deps, id, hook, { timeoutMs, signal });
  } catch (error) {
    signal.throwIfAborted();
    throw new Error(
      error instanceof TimeoutError
        ? `Its command in ${task} did not finish within ${durationLiteral(timeoutMs)}. Raise \`x-backup.timeout\`, or \`skein/backupTimeout\`.`
        : `Its command in ${task} failed. ${messageOf(error)}`,
    );
  }
}
