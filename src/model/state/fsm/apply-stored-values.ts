// Applies the commands that store and remove secrets, configs and registry credentials.

import { groupIndex } from "../../../lib/map-index.ts";
import { editMap, withEntry, withoutKey } from "../../../lib/persistent-map.ts";
import { mapValueMounts, type ServiceSpec, valueMountsOf } from "../../spec/index.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";
import { amendFinished, hasFinished } from "../finished-work.ts";
import { isProjectRollback } from "../releases/release-commands.ts";
import { sameValue } from "../same-value.ts";
import { withStoredValues } from "../secrets/prune-stored-values.ts";
import {
  recordsWithSecret,
  storageWithSecret,
  storedValueUsers,
} from "../secrets/stored-value-references.ts";
import {
  describeMissingValue,
  findStoredValue,
  findValueVersion,
  type StoredValue,
  storedValueKey,
  type ValueVersion,
  type VersionReference,
} from "../secrets/stored-values.ts";
import { applySpec } from "./apply-services.ts";
import type { Command } from "./command.ts";

const servicesByMountedValue = groupIndex(
  ({ spec }: Service) => valueMountsOf(spec.template).map(storedValueKey),
  (a, b) => compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec)),
);

export function putValue(state: ClusterState, command: CommandOf<"put_value">): ApplyResult {
  const { value: name, version, body, isTemplate, isStaged, goesWithUsers, nowMs } = command;
  const before = findStoredValue(state, name);
  const { labels = {}, current = 0, versions = [] } = before ?? {};
  if (!isValidVersion(state, command)) {
    return rejected(
      state,
      "conflict",
      `The ${storedValueKey(name)} was changed concurrently. Try again.`,
    );
  }
  const added = body && { version, atMs: nowMs, ...(isTemplate && { isTemplate }), body };
  const all =
    added === undefined ? versions : [...versions, added].sort((a, b) => a.version - b.version);
  const stored = withValue(state, {
    ...name,
    labels: command.labels ?? labels,
    current,
    versions: all.map((each) => withFingerprint(each, command)),
    ...(goesWithUsers && (before ?? command).goesWithUsers && { goesWithUsers }),
  });
  return accepted(isStaged ? stored : setCurrentVersion(stored, { ...name, version }, { nowMs }));
}

function withFingerprint(
  stored: ValueVersion,
  { fingerprints = [] }: CommandOf<"put_value">,
): ValueVersion {
  const found = fingerprints.find(({ version }) => version === stored.version);
  if (found === undefined || stored.fingerprint !== undefined) return stored;
  const { version: _version, ...fingerprint } = found;
  return { ...stored, fingerprint };
}

/** Checks that no version number is reused and that the current version never decreases. */
function isValidVersion(state: ClusterState, command: CommandOf<"put_value">): boolean {
  const { value, version, body, isStaged } = command;
  if (!isStaged && version < (findStoredValue(state, value)?.current ?? 0)) return false;
  const known = findValueVersion(state, { ...value, version });
  return body === undefined ? known?.body !== undefined : known === undefined;
}

export function removeValue(
  state: ClusterState,
  { value }: CommandOf<"remove_value">,
): ApplyResult {
  const key = storedValueKey(value);
  if (!state.values?.has(key))
    return rejected(state, "not_found", `The ${key} does not exist. Check its name.`);
  if (value.kind === "secret" && value.name === state.clusterBackup?.spec?.secret)
    return rejected(
      state,
      "conflict",
      `The ${key} is in use by the cluster's backup. Turn that off first: skein backup --off`,
    );
  const [storage] = storageWithSecret(state, value);
  if (storage !== undefined)
    return rejected(
      state,
      "conflict",
      `The ${key} is in use by the backups of ${storage}. Change or delete that first.`,
    );
  // A credential can always be removed: the image may be cached or public.
  const users = value.kind === "login" ? [] : (storedValueUsers(state).get(key) ?? []);
  const [volume] = recordsWithSecret(state, value);
  if (users.length === 0 && volume !== undefined) {
    const message = `The ${key} is in use by the backups of volume ${volume}. Delete that volume, or end them: skein volume unprotect ${volume}`;
    return rejected(state, "conflict", message);
  }
  if (users.length === 0) return accepted(withStoredValues(state, withoutKey(state.values, key)));
  const names = [...new Set(users.map(({ service }) => service))].join(", ");
  const message = `The ${key} is in use by ${names}. Update or remove those services first.`;
  return rejected(state, "conflict", message);
}

/** Rejects references to missing versions, and makes a staged version current with its deploy. */
export function activateStoredValues(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { state: after, outcome } = applied;
  if (outcome.kind === "rejected") return applied;
  if (command.kind !== "put_services" && command.kind !== "roll_back_service") return applied;
  const { nowMs } = command;
  const refuse = (message: string) =>
    rejected({ ...before, index: after.index }, "not_found", message);
  const keys = new Set(
    command.kind === "put_services" ? command.specs.map(serviceKeyOf) : [command.service],
  );
  const specs = [...keys].flatMap((key) => after.services.get(key)?.spec ?? []);
  let state = after;
  for (const spec of specs) {
    for (const use of valueMountsOf(spec.template)) {
      const { version } = use;
      if (version === undefined || findValueVersion(state, use)?.body === undefined)
        return refuse(
          `${serviceKeyOf(spec)} cannot mount ${use.target}. ${describeMissingValue(use)}`,
        );
      if (version <= (findStoredValue(state, use)?.current ?? 0)) continue;
      state = setCurrentVersion(state, { ...use, version }, { nowMs, except: keys });
    }
  }
  for (const target of command.kind === "put_services" ? (command.values ?? []) : []) {
    if (findValueVersion(state, target)?.body === undefined)
      return refuse(describeMissingValue(target));
    if (target.version > (findStoredValue(state, target)?.current ?? 0))
      state = setCurrentVersion(state, target, { nowMs, except: keys });
    else if (isProjectRollback(command))
      state = restoreVersion(state, target, { namespace: specs[0]?.namespace, nowMs });
  }
  return accepted(state);
}

/** Makes a version current. Each unfinished service that uses another one gets a new revision. */
function setCurrentVersion(
  state: ClusterState,
  target: VersionReference,
  { nowMs, except }: { readonly nowMs: number; readonly except?: ReadonlySet<string> },
): ClusterState {
  return replaceVersion(state, target, (service, spec) => {
    if (except?.has(serviceKeyOf(spec))) return service;
    return hasFinished(state, service)
      ? amendFinished(service, spec)
      : applySpec(service, spec, { state, nowMs });
  });
}

/**
 * Makes an earlier version current when a project goes back. Those of its services that still have
 * a later one do not run, and must not start. They lose it too, or a restore would activate it.
 */
export function restoreVersion(
  state: ClusterState,
  target: VersionReference,
  { namespace, nowMs }: { readonly namespace: string | undefined; readonly nowMs: number },
): ClusterState {
  const key = storedValueKey(target);
  return replaceVersion(state, target, (service, spec) => {
    const hasLater = valueMountsOf(service.spec.template).some(
      (use) => storedValueKey(use) === key && (use.version ?? 0) > target.version,
    );
    if (!hasLater) return service;
    return spec.namespace === namespace || hasFinished(state, service)
      ? amendFinished(service, spec)
      : applySpec(service, spec, { state, nowMs });
  });
}

/** `update` gets each service that mounts another version, and its spec with this one. */
function replaceVersion(
  state: ClusterState,
  target: VersionReference,
  update: (service: Service, spec: ServiceSpec) => Service,
): ClusterState {
  const { version } = target;
  const value = findStoredValue(state, target);
  if (value === undefined) return state;
  const services = editMap(state.services);
  for (const service of servicesByMountedValue(state.services).get(storedValueKey(target)) ?? []) {
    const spec = mapValueMounts(service.spec, (use) =>
      storedValueKey(use) === storedValueKey(target) ? { ...use, version } : use,
    );
    if (!sameValue(spec, service.spec)) services.set(serviceKeyOf(spec), update(service, spec));
  }
  return withValue({ ...state, services: services.finish() }, { ...value, current: version });
}

function withValue(state: ClusterState, value: StoredValue): ClusterState {
  return withStoredValues(
    state,
    withEntry(state.values ?? new Map(), storedValueKey(value), value),
  );
}
