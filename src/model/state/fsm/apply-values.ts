// Applies the commands that store and remove secrets, configs and registry credentials.

import { mapValueUses, valueUsesOf } from "../../spec/index.ts";
import { type Applied, accepted, type CommandOf, rejected } from "../applied.ts";
import { type ClusterState, keyOf } from "../cluster-state.ts";
import { withoutUnneededValues, withValues } from "../secrets/kept-values.ts";
import { valueUsers } from "../secrets/value-uses.ts";
import {
  findValue,
  findVersion,
  missingValueText,
  type StoredValue,
  type ValueName,
  valueKey,
} from "../secrets/values.ts";
import { nextService } from "./apply-services.ts";
import type { Command } from "./command.ts";

/** Every node holds all stored values in memory and writes them to each snapshot. */
const maxValues = 10_000;
const maxSealedBytes = 16 * 2 ** 20;

export function putValue(state: ClusterState, command: CommandOf<"put_value">): Applied {
  const { value: name, version, body, isTemplate, isStaged, goesWithUsers, nowMs } = command;
  const before = findValue(state, name);
  const { labels = {}, current = 0, versions = [] } = before ?? {};
  if (!isAsSeen(state, command)) {
    return rejected(
      state,
      "conflict",
      `The ${valueKey(name)} was changed concurrently. Try again.`,
    );
  }
  const added = body && { version, atMs: nowMs, ...(isTemplate && { isTemplate }), body };
  const stored = withValue(state, {
    ...name,
    labels: command.labels ?? labels,
    current,
    versions:
      added === undefined ? versions : [...versions, added].sort((a, b) => a.version - b.version),
    ...(goesWithUsers && (before ?? command).goesWithUsers && { goesWithUsers }),
  });
  const excess = added && excessOf(stored);
  if (excess !== undefined) {
    const message = `Cannot store ${valueKey(name)}: the cluster would hold more than ${excess}. Remove unused ones: skein secret ls, skein config-file ls`;
    return rejected(state, "invalid", message);
  }
  return accepted(isStaged ? stored : withCurrent(stored, { ...name, version }, { nowMs }));
}

/** Checks that no version number is reused and that the current version never decreases. */
function isAsSeen(state: ClusterState, command: CommandOf<"put_value">): boolean {
  const { value, version, body, isStaged } = command;
  if (!isStaged && version < (findValue(state, value)?.current ?? 0)) return false;
  const known = findVersion(state, { ...value, version });
  return body === undefined ? known?.body !== undefined : known === undefined;
}

function excessOf({ values = new Map<string, StoredValue>() }: ClusterState): string | undefined {
  if (values.size > maxValues) return `${maxValues} configs, secrets and registry credentials`;
  const bytes = [...values.values()]
    .flatMap(({ versions }) => versions)
    .reduce((sum, { body }) => sum + (body?.kind === "sealed" ? body.box.length : 0), 0);
  return bytes > maxSealedBytes
    ? `${maxSealedBytes / 2 ** 20} MiB of secrets and registry credentials`
    : undefined;
}

export function removeValue(state: ClusterState, { value }: CommandOf<"remove_value">): Applied {
  const key = valueKey(value);
  const values = new Map(state.values);
  if (!values.delete(key)) return rejected(state, "not_found", `The ${key} does not exist.`);
  // A credential can always be removed: the image may be cached or public.
  const users = value.kind === "login" ? [] : (valueUsers(state).get(key) ?? []);
  if (users.length === 0) return accepted(withValues(state, values));
  const names = [...new Set(users.map(({ service }) => service))].join(", ");
  const message = `The ${key} is in use by ${names}. Update or remove those services first.`;
  return rejected(state, "conflict", message);
}

/**
 * Keeps stored values consistent after any command: rejects references to missing versions, makes a
 * staged version current with its first user, and prunes unneeded versions.
 */
export function withValuesSettled(
  before: ClusterState,
  command: Command,
  applied: Applied,
): Applied {
  if (applied.outcome.kind === "rejected") return applied;
  const settled =
    command.kind === "put_services" || command.kind === "roll_back_service"
      ? takeUp(before, command, applied.state)
      : applied;
  return { ...settled, state: withoutUnneededValues(before, settled.state) };
}

function takeUp(
  before: ClusterState,
  command: CommandOf<"put_services" | "roll_back_service">,
  after: ClusterState,
): Applied {
  const keys = new Set(
    command.kind === "put_services" ? command.specs.map(keyOf) : [command.service],
  );
  const specs = [...keys].flatMap((key) => after.services.get(key)?.spec ?? []);
  let state = after;
  for (const spec of specs) {
    for (const use of valueUsesOf(spec.template)) {
      const { version } = use;
      if (version === undefined || findVersion(state, use)?.body === undefined) {
        const message = `${keyOf(spec)} cannot mount ${use.target}. ${missingValueText(use)}`;
        return rejected({ ...before, index: after.index }, "not_found", message);
      }
      if (version <= (findValue(state, use)?.current ?? 0)) continue;
      state = withCurrent(state, { ...use, version }, { nowMs: command.nowMs, except: keys });
    }
  }
  return accepted(state);
}

/** Makes a version current, and creates a new revision of each service that uses another one. */
function withCurrent(
  state: ClusterState,
  wanted: ValueName & { readonly version: number },
  { nowMs, except }: { readonly nowMs: number; readonly except?: ReadonlySet<string> },
): ClusterState {
  const { version } = wanted;
  const value = findValue(state, wanted);
  if (value === undefined) return state;
  const services = new Map(state.services);
  for (const [key, service] of state.services) {
    if (except?.has(key)) continue;
    const spec = mapValueUses(service.spec, (use) =>
      valueKey(use) === valueKey(wanted) ? { ...use, version } : use,
    );
    services.set(key, nextService(service, spec, { state, nowMs }));
  }
  return withValue({ ...state, services }, { ...value, current: version });
}

function withValue(state: ClusterState, value: StoredValue): ClusterState {
  return withValues(state, new Map(state.values).set(valueKey(value), value));
}
