// Decides in which container the command before a volume's backup runs. See docs/design/storage.md.

import type { ServiceKey } from "../../../lib/index.ts";
import {
  containersOf,
  findPrivilegedSettings,
  isJobMode,
  type MountSpec,
  type ServiceSpec,
  type TaskTemplate,
} from "../../spec/index.ts";
import { commandIn } from "../../spec/storage/inherited-commands.ts";
import type { BackupCommand } from "../../spec/storage/protection-spec.ts";
import { type ClusterState, compareText } from "../cluster-state.ts";
import { sameValue } from "../same-value.ts";
import { declaredProtection, isOneOff } from "../volumes/declared-protection.ts";
import { allStorageMounts, replicaStorage, type StorageMount } from "../volumes/storage-mounts.ts";

/** A container that mounts some storage. */
export type MountingContainer = {
  readonly service: ServiceKey;
  readonly spec: ServiceSpec;
  /** Its name in a pod, or else that of its service. */
  readonly name: string;
  readonly isMain: boolean;
  /** All of its mounts. */
  readonly mounts: readonly MountSpec[];
  /** Its mounts of that storage. */
  readonly storage: readonly StorageMount[];
};

type CommandSite =
  | { readonly container: MountingContainer; readonly problem?: undefined }
  | { readonly container?: undefined; readonly problem: string };

/** The command of a storage record. That of a claim takes precedence over that of its volume. */
export function backupCommandOf(state: ClusterState, name: string): BackupCommand | undefined {
  return commandIn(declaredProtection(state, name));
}

/** Long-running services come first, and each main container before its sidecars. */
export function listMountingContainers(state: ClusterState, name: string): MountingContainer[] {
  const mounts = allStorageMounts(state).filter((mount) => mount.name === name);
  const containers = [...Map.groupBy(mounts, ({ service }) => service)].flatMap(
    ([service, [mount]]) => {
      const spec = state.services.get(service)?.spec;
      return spec && mount && !isOneOff(spec) ? listContainersWith(state, spec, mount) : [];
    },
  );
  return containers.sort(
    (a, b) =>
      Number(isJobMode(a.spec.mode)) - Number(isJobMode(b.spec.mode)) ||
      compareText(a.service, b.service) ||
      Number(b.isMain) - Number(a.isMain),
  );
}

function listContainersWith(
  state: ClusterState,
  spec: ServiceSpec,
  { name, service, slot }: StorageMount,
): MountingContainer[] {
  return containersOf(spec.template).flatMap((container) => {
    if (container.role === "init") return [];
    const alone = { ...container.template, pod: undefined, sandbox: spec.template.sandbox };
    const storage = replicaStorage(state, spec, alone, slot).filter((own) => own.name === name);
    if (storage.length === 0) return [];
    const isMain = container.role === "main";
    return {
      service,
      spec,
      name: container.name || spec.name,
      isMain,
      mounts: alone.mounts,
      storage,
    };
  });
}

/** A `problem` is a sentence with its remedy. */
export function findCommandSite(
  state: ClusterState,
  name: string,
  command: BackupCommand,
): CommandSite {
  const declaring = listMountingContainers(state, name).filter((container) =>
    declares(container, command),
  );
  const candidates = declaring.filter((container) =>
    command.container === undefined
      ? container.storage.some(({ isWritten }) => isWritten)
      : container.name === command.container,
  );
  const [container] = candidates;
  const isClaimed = declaring[0]?.storage[0]?.binding !== undefined;
  const setting = isClaimed ? "the annotation `skein/backupContainer`" : "`x-backup.service`";
  if (container === undefined) {
    const names = [...new Set(declaring.map((other) => other.name))].join(", ");
    const problem =
      command.container !== undefined && names !== ""
        ? `${command.container} does not mount the volume. Set ${setting} to one of: ${names}.`
        : "No service that has this command writes to the volume. Deploy one, or remove the command.";
    return { problem };
  }
  const rival = candidates.find(
    ({ service, spec }) => service !== container.service && !isJobMode(spec.mode),
  );
  if (rival && command.container === undefined)
    return {
      problem: `Both ${container.name} and ${rival.name} write to the volume. Name the one for the command with ${setting}.`,
    };
  const problem =
    findDumpProblem(container, command) ??
    findPrivilegeProblem(container, container.spec.template, command);
  return problem === undefined ? { container } : { problem };
}

/**
 * A deploy token may not exec into a container with access to its host, so its commands must not
 * run there either. `template` is that of a task, which may be older than the service's.
 */
export function findPrivilegeProblem(
  container: MountingContainer,
  template: TaskTemplate,
  command: BackupCommand,
): string | undefined {
  const { service, spec, storage } = container;
  const privileges = findPrivilegedSettings(spec, template);
  if (privileges.length === 0) return undefined;
  const access = `${service} has access outside its containers through ${privileges.join(", ")}`;
  const binding = storage[0]?.binding;
  if (binding === undefined) {
    // Only an admin can have submitted a spec with privileges, and it inherits no other command.
    const isFromAdmin = findPrivilegedSettings(spec).length > 0;
    return isFromAdmin ? undefined : `An earlier revision of ${access}. Finish its update.`;
  }
  if (binding.claim.record.isTrusted || sameValue(commandIn(binding.volume.record), command))
    return undefined;
  return `${access}, so only an admin may set its command. Move the annotations to the PersistentVolume ${binding.volume.name}.`;
}

/** A storage record remembers a command, but that must not reach whoever else mounts the volume. */
function declares({ spec, storage }: MountingContainer, command: BackupCommand): boolean {
  const declarations = storage.flatMap((mount) =>
    mount.binding
      ? [mount.binding.claim.record, mount.binding.volume.record]
      : [spec.volumes?.[mount.spec?.source ?? ""]],
  );
  return declarations.some((declaration) => sameValue(commandIn(declaration), command));
}

/** A dump outside the volume would be missing from the backup. */
function findDumpProblem(container: MountingContainer, { dump }: BackupCommand) {
  if (dump === undefined) return undefined;
  const [innermost] = container.mounts
    .map(({ target }) => target)
    .filter((target) => dump.startsWith(`${target.replace(/\/+$/, "")}/`))
    .sort((a, b) => b.length - a.length);
  const targets = container.storage.flatMap(({ spec }) => spec?.target ?? []);
  if (innermost !== undefined && targets.includes(innermost)) return undefined;
  return `The dump ${dump} is not in the volume. Write it to ${targets[0]}, where ${container.name} mounts the volume.`;
}
