// Visits every data key that is sealed to the cluster key. A new sealed field must be added here,
// for the state and for its command, or a rotation would make it unreadable.

import { editMap } from "../../../lib/persistent-map.ts";
import type { AutomationContent, Automations } from "../automation/automation.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Command } from "../fsm/command.ts";
import type { HostRecord, HttpsState } from "../https.ts";
import type { ObjectName, StoredObject } from "../objects/stored-object.ts";
import type { Envelope, StoredValue } from "../secrets/stored-values.ts";
import {
  accountKey,
  authorityKey,
  automationKey,
  certificateKey,
  type SealedName,
  secretObjectKey,
  ticketKey,
} from "./sealed-name.ts";

export type SealedEntry = SealedName & { readonly key: string };

/** Returns the key that takes the place of `key`. */
type Replace = (name: SealedName, key: string) => string;

export function listSealedKeys(state: ClusterState): readonly SealedEntry[] {
  return collect((visit) => replaceSealedKeys(state, visit));
}

export function listSealedKeysOfCommand(command: Command): readonly SealedEntry[] {
  return collect((visit) => {
    if (command.kind === "put_value" && command.body?.kind === "sealed")
      visit(command.value, command.body.key);
    if (command.kind === "put_value")
      for (const { key } of command.fingerprints ?? []) visit(command.value, key);
    if (command.kind === "put_object")
      inObject({ ...command.object, record: command.record }, visit);
    if (command.kind === "put_automation") inAutomation(command.record, visit);
    if (command.kind === "put_https") inSharedHttps(command.shared, visit);
    if (command.kind === "put_hosts")
      for (const { host, record = {} } of command.changes) inHost(host, record, visit);
  });
}

/**
 * Changes no version, since the content stays the same: no task is replaced, no watch fires and no
 * concurrent write fails. Unchanged records keep their identity.
 */
export function replaceSealedKeys(state: ClusterState, replace: Replace): ClusterState {
  const { values, objects, automations, https } = state;
  return {
    ...state,
    ...(values && { values: inEntries(values, (value) => inValue(value, replace)) }),
    ...(objects && { objects: inEntries(objects, (object) => inObject(object, replace)) }),
    ...(automations && { automations: inAutomations(automations, replace) }),
    ...(https && { https: inHttps(https, replace) }),
  };
}

function collect(traverse: (visit: Replace) => unknown): readonly SealedEntry[] {
  const entries: SealedEntry[] = [];
  traverse(({ kind, name }, key) => {
    entries.push({ kind, name, key });
    return key;
  });
  return entries;
}

function inValue(value: StoredValue, replace: Replace): StoredValue {
  const versions = value.versions.map((version) => {
    const next = update(version, "body", (body) =>
      body.kind === "sealed" ? inEnvelope(value, body, replace) : body,
    );
    return update(next, "fingerprint", (fingerprint) => inEnvelope(value, fingerprint, replace));
  });
  const isSame = versions.every((version, at) => version === value.versions[at]);
  return isSame ? value : { ...value, versions };
}

function inObject<Stored extends ObjectName & { readonly record?: StoredObject["record"] }>(
  object: Stored,
  replace: Replace,
): Stored {
  if (object.record?.type !== "values") return object;
  const record = update(object.record, "sealedKey", (key) => replace(secretObjectKey(object), key));
  return record === object.record ? object : { ...object, record };
}

function inAutomations(automations: Automations, replace: Replace): Automations {
  const kinds = Object.entries(automations).map(([kind, records]) => [
    kind,
    records.map((record) => inAutomation(record, replace)),
  ]);
  return Object.fromEntries(kinds);
}

function inAutomation(record: AutomationContent, replace: Replace): AutomationContent {
  const inOwn = (envelope: Envelope) => inEnvelope(automationKey(record), envelope, replace);
  const changed = update(record, "credentials", inOwn);
  if (changed.kind !== "nodeHook") return changed;
  return update(changed, "status", (status) =>
    update(status, "request", (request) => update(request, "sealedToken", inOwn)),
  );
}

function inHttps(https: HttpsState, replace: Replace): HttpsState {
  const hosts = new Map(https.hosts);
  for (const [host, stored] of hosts)
    hosts.set(
      host,
      update(stored, "record", (record) => inHost(host, record, replace)),
    );
  return { ...inSharedHttps(https, replace), hosts };
}

function inSharedHttps(shared: Omit<HttpsState, "hosts">, replace: Replace) {
  let next = update(shared, "account", (account) => inEnvelope(accountKey, account, replace));
  next = update(next, "nextAccount", (account) => inEnvelope(accountKey, account, replace));
  next = update(next, "authority", (authority) => inPrivateKey(authorityKey, authority, replace));
  return update(next, "tickets", (tickets) => inPrivateKey(ticketKey, tickets, replace));
}

function inHost(host: string, record: HostRecord, replace: Replace): HostRecord {
  const name = certificateKey(host);
  const next = update(record, "certificate", (issued) => inPrivateKey(name, issued, replace));
  return update(next, "order", (order) => inPrivateKey(name, order, replace));
}

function inPrivateKey<Owner extends { readonly key: Envelope }>(
  name: SealedName,
  owner: Owner,
  replace: Replace,
): Owner {
  return update(owner, "key", (envelope) => inEnvelope(name, envelope, replace));
}

function inEnvelope<Sealed extends Envelope>(
  name: SealedName,
  envelope: Sealed,
  replace: Replace,
): Sealed {
  const key = replace(name, envelope.key);
  return key === envelope.key ? envelope : { ...envelope, key };
}

function inEntries<Value extends object>(
  map: ReadonlyMap<string, Value>,
  change: (value: Value) => Value,
): ReadonlyMap<string, Value> {
  const draft = editMap(map);
  for (const [key, before] of map) {
    const after = change(before);
    if (after !== before) draft.set(key, after);
  }
  return draft.finish();
}

/** Changes a field that is present. Returns `owner` itself if the field stays the same. */
function update<Owner, Field extends keyof Owner>(
  owner: Owner,
  field: Field,
  change: (value: NonNullable<Owner[Field]>) => Owner[Field],
): Owner {
  const before = owner[field];
  if (before === undefined || before === null) return owner;
  const after = change(before);
  return after === before ? owner : { ...owner, [field]: after };
}
