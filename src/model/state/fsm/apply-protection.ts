// Keeps the protection in storage records at what was last declared for their data. See
// docs/design/storage.md.

import { diffMaps, withEntry } from "../../../lib/persistent-map.ts";
import { isSharedVolume, type ServiceSpec } from "../../spec/index.ts";
import { commandIn, withoutCommand } from "../../spec/storage/inherited-commands.ts";
import { mergeProtection, pickProtection } from "../../spec/storage/merge-protection.ts";
import type { Protection } from "../../spec/storage/protection-spec.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { boundVolumeOf } from "../claims/claims.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { isProjectRollback } from "../releases/release-commands.ts";
import { recordedPolicy, usersOfGroup } from "../replication/desired-groups.ts";
import { groupsOf } from "../replication/groups.ts";
import { sameValue } from "../same-value.ts";
import { pruneStoredValues } from "../secrets/prune-stored-values.ts";
import {
  currentDeclaration,
  declarationsOf,
  isOneOff,
  protectedRecords,
  undeclaredProtection,
} from "../volumes/declared-protection.ts";
import {
  definesVolume,
  mountedSources,
  withProtectionAfterRollback,
} from "../volumes/recorded-settings.ts";
import { storageOf } from "../volumes/storage.ts";
import { withRecords } from "../volumes/storage-changes.ts";
import {
  expandVolumeName,
  namedStorageWithoutClaims,
  serviceStorageMounts,
} from "../volumes/storage-mounts.ts";
import { usesOfVolume } from "../volumes/volume-uses.ts";
import type { Command } from "./command.ts";

/**
 * A change in what a service or persistent volume declares for some storage. The record loses only
 * what differs between `from` and `to`, and gains whatever is declared now.
 */
type Edit = {
  readonly name: string;
  readonly from?: Protection | undefined;
  readonly to?: Protection | undefined;
};

/** Runs after every command. Removing a service or a mount is no edit, so it ends nothing. */
export function reconcileProtection(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  if (applied.outcome.kind === "rejected") return applied;
  const isDeploy = command.kind === "put_services" && !isProjectRollback(command);
  let state = isDeploy ? applied.state : followRollbacks(before, applied.state);
  const touched = [...findNewRecords(before, state), ...findDeclaredMounts(before, state)];
  state = applyEdits(state, [
    ...touched.map((name) => ({ name })),
    ...(isDeploy
      ? findDeployEdits(before, command, state)
      : findDroppedCommands(applied.state, state)),
    ...(command.kind === "update_tasks" ? findRevertedEdits(before, state) : []),
    ...findPersistentVolumeEdits(before, state),
    ...findClaimEdits(before, state),
    ...findDeletedData(before, command, state).map((name) => ({
      name,
      from: state.storage?.get(name)?.protection,
    })),
  ]);
  if (command.kind === "restore_storage") state = adoptGroupPolicies(state);
  if (state === applied.state) return applied;
  return { ...applied, state: pruneStoredValues(applied.state, state) };
}

/** Ends the copies and backups that nothing declares any more. */
export function unprotectStorage(
  state: ClusterState,
  { name }: CommandOf<"unprotect_storage">,
): ApplyResult {
  const record = storageOf(state).get(name);
  if (record === undefined)
    return rejected(state, "not_found", `Volume ${name} not found. See: skein volume ls`);
  const { replication, backup } = undeclaredProtection(state, name) ?? {};
  if (replication || backup)
    return accepted(applyEdits(state, [{ name, from: { replication, backup } }]));
  const declaration = declarationsOf(state, name).find(
    ({ protection }) => protection.replication ?? protection.backup,
  );
  if (declaration === undefined) {
    const message = `Volume ${name} has no copies or backups of its own. See: skein volume ls`;
    return rejected(state, "conflict", message);
  }
  const message = declaration.spec
    ? `A service still declares the protection of ${name}. Remove \`x-copies\`, \`x-snapshots\` or \`x-backup\` from its file, and deploy that.`
    : `A PersistentVolume still declares the protection of ${name}. Remove its \`skein/\` annotations.`;
  return rejected(state, "conflict", message);
}

function applyEdits(state: ClusterState, edits: readonly Edit[]): ClusterState {
  const changes = [...Map.groupBy(edits, ({ name }) => name)].flatMap(([name, ofRecord]) => {
    const record = state.storage?.get(name);
    if (record === undefined) return [];
    const { protection: recorded, ...rest } = record;
    const protection = mergeProtection([
      currentDeclaration(state, name),
      // Nothing mounts the volume of a slot that was scaled down.
      ...ofRecord.map(({ to }) => to),
      ofRecord.reduce(withoutEditedParts, recorded),
    ]);
    if (sameValue(protection, recorded)) return [];
    return [[name, { ...rest, ...(protection && { protection }) }] as const];
  });
  return withRecords(state, changes);
}

/** Copies and backups are separate keys, so that a change of one leaves the other. */
function withoutEditedParts(
  recorded: Protection | undefined,
  { from, to }: Edit,
): Protection | undefined {
  const backupsOf = (protection?: Protection) =>
    pickProtection({ ...protection, replication: undefined });
  const keepsCopies = sameValue(from?.replication, to?.replication);
  const keepsBackups = sameValue(backupsOf(from), backupsOf(to));
  return {
    ...(keepsCopies && { replication: recorded?.replication }),
    ...(keepsBackups && backupsOf(recorded)),
  };
}

function followRollbacks(previous: ClusterState, state: ClusterState): ClusterState {
  let { services } = state;
  for (const { key, before, after } of diffMaps(previous.services, state.services)) {
    if (!before || !after || before.spec.template === after.spec.template) continue;
    const spec = withProtectionAfterRollback(state, before.spec, after.spec);
    if (spec !== after.spec) services = withEntry(services, key, { ...after, spec });
  }
  return services === state.services ? state : { ...state, services };
}

/**
 * A rollback may leave out a backup command. The record must forget it too, unless another service
 * declares it, or each backup would fail for want of a container to run it in.
 */
function findDroppedCommands(rolledBack: ClusterState, state: ClusterState): readonly Edit[] {
  return diffMaps(rolledBack.services, state.services).flatMap(({ after }) => {
    if (after === undefined) return [];
    const { spec } = after;
    return [...mountedSources(spec).keys()]
      .filter((source) => commandIn(spec.volumes?.[source]) === undefined)
      .flatMap((source) => recordsOfSource(state, spec, source))
      .flatMap((name) => {
        const from = state.storage?.get(name)?.protection;
        return from && commandIn(from) ? { name, from, to: withoutCommand(from) } : [];
      });
  });
}

/** An external volume, or that of a later slot, gets its record only with its first task. */
function findNewRecords(previous: ClusterState, state: ClusterState): readonly string[] {
  return diffMaps(storageOf(previous), storageOf(state)).flatMap(({ key, after }) =>
    after && after.protection === undefined ? key : [],
  );
}

/** Scaling up adds volumes to a service's settings, and a removal leaves another's in force. */
function findDeclaredMounts(previous: ClusterState, state: ClusterState): readonly string[] {
  return diffMaps(previous.services, state.services)
    .flatMap(({ before, after }) =>
      after?.spec === before?.spec ? [] : ((after ?? before)?.spec ?? []),
    )
    .filter((spec) => spec.volumes !== undefined)
    .flatMap((spec) => serviceStorageMounts(state, spec).map(({ name }) => name));
}

function findDeployEdits(
  before: ClusterState,
  { specs, onlyNew }: CommandOf<"put_services">,
  state: ClusterState,
): readonly Edit[] {
  // `skein run` creates its job with `onlyNew`, and cannot give a volume any settings.
  if (onlyNew || protectedRecords(state).size === 0) return [];
  return specs
    .filter((spec) => !isOneOff(spec))
    .flatMap((spec) => findSpecEdits(state, before.services.get(serviceKeyOf(spec))?.spec, spec));
}

/** A failed release takes back what it has declared. */
function findRevertedEdits(previous: ClusterState, state: ClusterState): readonly Edit[] {
  return diffMaps(previous.services, state.services).flatMap(({ before, after }) => {
    if (!before || !after || before.spec.volumes === after.spec.volumes) return [];
    return findSpecEdits(state, before.spec, after.spec);
  });
}

function findSpecEdits(
  state: ClusterState,
  previous: ServiceSpec | undefined,
  spec: ServiceSpec,
): readonly Edit[] {
  return [...mountedSources(spec).keys()].flatMap((source) => {
    const wasMounted = previous !== undefined && mountedSources(previous).has(source);
    const old = previous?.volumes?.[source];
    const settings = spec.volumes?.[source];
    const to = pickProtection(settings);
    return recordsOfSource(state, spec, source).map((name): Edit => {
      // Making a volume external leaves its settings to another file.
      if (settings?.isExternal && !old?.isExternal) return { name, to };
      if (wasMounted) return { name, from: pickProtection(old), to };
      if (!definesVolume(state, spec, name)) return { name, to };
      return { name, from: state.storage?.get(name)?.protection, to };
    });
  });
}

/** The records behind a mount source. A template stands for all slots, also those scaled down. */
function recordsOfSource(state: ClusterState, spec: ServiceSpec, source: string): string[] {
  const mounted = serviceStorageMounts(state, spec)
    .filter((mount) => mount.spec?.source === source)
    .map(({ name }) => name);
  const candidates = source.includes("{{") ? [...protectedRecords(state)] : [];
  const ofAnySlot = candidates
    .filter(([name, { locations }]) =>
      locations.some(({ slot }) => expandVolumeName(source, spec, { slot }) === name),
    )
    .map(([name]) => name);
  return [...new Set([...mounted, ...ofAnySlot])];
}

function findPersistentVolumeEdits(previous: ClusterState, state: ClusterState): readonly Edit[] {
  return diffMaps(recordsOf(previous, "volume"), recordsOf(state, "volume")).flatMap(
    ({ before, after }) => {
      if (after === undefined) return [];
      const from = pickProtection(before?.record);
      return { name: after.record.mount.source, from, to: pickProtection(after.record) };
    },
  );
}

/** What a claim declares now comes from {@link currentDeclaration}, which may leave it out. */
function findClaimEdits(previous: ClusterState, state: ClusterState): readonly Edit[] {
  return diffMaps(recordsOf(previous, "claim"), recordsOf(state, "claim")).flatMap(
    ({ before, after }) => {
      const volume = after && boundVolumeOf(state, after);
      return volume
        ? { name: volume.record.mount.source, from: pickProtection(before?.record) }
        : [];
    },
  );
}

/** The protected records whose data was just deleted, or that lost their last use without any. */
function findDeletedData(
  previous: ClusterState,
  command: Command,
  state: ClusterState,
): readonly string[] {
  const records = protectedRecords(state);
  if (records.size === 0) return [];
  const isEmpty = (name: string) => records.get(name)?.locations.length === 0;
  const hadData = (name: string) => Boolean(previous.storage?.get(name)?.locations.length);
  if (command.kind === "forget_volume") return [...records.keys().filter(isEmpty).filter(hadData)];
  // Shared storage has data without a location.
  const erased = diffMaps(recordsOf(previous, "volume"), recordsOf(state, "volume"))
    .flatMap(({ before, after }) => (before && !after ? before.record.mount : []))
    .filter((mount) => !isSharedVolume(mount))
    .map(({ source }) => source);
  // After a reset, a backup may be all that is left of the data.
  const neverUsed = findForgottenMounts(previous, state)
    .filter(({ name, isShared }) => !isShared && isEmpty(name) && !records.get(name)?.generation)
    .map(({ name }) => name)
    .filter((name) => usesOfVolume(state, name).length === 0);
  return [...erased.filter(isEmpty), ...neverUsed];
}

/** The mounts of the revisions that no rollback can return to any more. */
function findForgottenMounts(previous: ClusterState, state: ClusterState) {
  return diffMaps(previous.services, state.services).flatMap(({ before, after }) => {
    if (before === undefined || before.templates === after?.templates) return [];
    return [...before.templates]
      .filter(([revision]) => !after?.templates.has(revision))
      .flatMap(([, template]) => namedStorageWithoutClaims(before.spec, template, 1));
  });
}

/** In a backup of release 0.3, only its group has the copies of a volume without a service. */
function adoptGroupPolicies(state: ClusterState): ClusterState {
  const edits = [...groupsOf(state).values()]
    .filter((group) => group.policy.copies.count > 1 && !recordedPolicy(state, group))
    .filter((group) => usersOfGroup(state, group).services.length === 0)
    .flatMap(({ volumes, policy }) =>
      volumes.map((name) => ({ name, to: { replication: policy } })),
    );
  return applyEdits(state, edits);
}
