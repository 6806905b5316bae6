// Keeps an earlier value of a Secret from putting back a user or password that a route has lost.

import type { ISecret } from "kubernetes-models/v1/Secret";
import type { ClusterState } from "../../../model/state/index.ts";
import { hasRecord, recordsOf } from "../../../model/state/objects/stored-object.ts";
import {
  digestEntry,
  findRevocations,
  nameIngressLists,
} from "../../../model/state/routes/revocation.ts";
import {
  listUsersSecrets,
  type Users,
  type UsersSecret,
} from "../../../model/state/routes/users-secrets.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import { parseUsers } from "../../secrets/route-users.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import { nameOf, namespaceOf } from "../object.ts";
import type { WriteContext } from "../resource.ts";

type Values = ReadonlyMap<string, Buffer>;

const staysOut =
  "holds a user or password that was removed from a route, and stays out. Update the manifest; or, to let the user in again, give them a new password hash";

/** Changes the data in place, and says so. */
export async function keepRevokedUsers(
  valueSets: ValueSets,
  secret: ISecret,
  context: WriteContext<ISecret>,
): Promise<void> {
  await undoEarlierValues(valueSets, secret, context);
  await dropRemovedUsers(valueSets, secret, context);
}

/** Needs no digests of users. An earlier value that only lacks users removes them. */
async function undoEarlierValues(
  valueSets: ValueSets,
  secret: ISecret,
  { view, previous, stored, caller, findings }: WriteContext<ISecret>,
): Promise<void> {
  const { data = {} } = secret;
  const deployed = decodeValues(previous?.data);
  const uses = findUsersKeys(view.state, secret);
  const changed = new Map(
    [...decodeValues(data)].filter(([key]) => uses.has(key) && previous?.data?.[key] !== data[key]),
  );
  if (changed.size === 0 || !hasRecord(stored, "values")) return;
  for (const key of await valueSets.listSupersededKeys(stored, changed, caller)) {
    const isFile = uses.get(key)?.key !== undefined;
    const kept = isFile ? withoutRevokedUsers(key, changed, deployed) : deployed.get(key);
    if (kept === changed.get(key)) continue;
    if (kept === undefined) delete data[key];
    else data[key] = kept.toString("base64");
    findings.warn(`data[${key}]`, staysOut);
  }
}

/** Goes by what the Ingresses have lost, which also holds for a new Secret. */
async function dropRemovedUsers(
  valueSets: ValueSets,
  secret: ISecret,
  context: WriteContext<ISecret>,
): Promise<void> {
  const { view, previous, caller, findings } = context;
  const { data = {} } = secret;
  if (previous && sameValue(previous.data, data)) return;
  for (const ingress of recordsOf(view.state, "route").values()) {
    const use = ingress.record.rules[0]?.usersSecret;
    if (ingress.namespace !== namespaceOf(secret) || use?.name !== nameOf(secret)) continue;
    const lists = nameIngressLists(ingress, ingress.record.rules, "basic_auth");
    const removed = new Set(findRevocations(view.state.revocations, lists)?.removed);
    if (removed.size === 0) continue;
    const wanted = parseUsers(decodeValues(data), use.key);
    const digests = await valueSets.digestUsers(wanted, caller);
    const isRemoved = (user: Users[number]) => {
      const digest = digests.get(user);
      return digest !== undefined && removed.has(digestEntry(digest));
    };
    const outdated = new Set(wanted.filter(isRemoved).map(({ name }) => name));
    if (outdated.size === 0) continue;
    // A user whose password was changed keeps the new one.
    const current = parseUsers(decodeValues(previous?.data), use.key);
    const kept = [
      ...wanted.filter((user) => !isRemoved(user)),
      ...current.filter(({ name }) => outdated.has(name)),
    ];
    if (use.key === undefined) {
      for (const name of outdated) delete data[name];
      for (const { name, hash } of kept) data[name] ??= Buffer.from(hash).toString("base64");
    } else {
      data[use.key] = Buffer.from([...new Set(kept.map(formatLine))].join("")).toString("base64");
    }
    for (const key of use.key === undefined ? outdated : [use.key])
      findings.warn(`data[${key}]`, staysOut);
  }
}

function formatLine({ name, hash }: Users[number]): string {
  return `${name}:${hash}\n`;
}

/** Returns the submitted htpasswd file itself if the deployed one has all of its entries. */
function withoutRevokedUsers(key: string, submitted: Values, deployed: Values): Buffer | undefined {
  const [wanted, current] = [parseUsers(submitted, key), parseUsers(deployed, key)];
  const lines = new Set(current.map(formatLine));
  if (wanted.every((user) => lines.has(formatLine(user)))) return submitted.get(key);
  // A user whose password was changed keeps the new one.
  const names = new Set(wanted.map(({ name }) => name));
  const kept = current.filter(({ name }) => names.has(name));
  return Buffer.from(kept.map(formatLine).join(""));
}

/** Returns the keys from which a route reads its users. */
export function findUsersKeys(state: ClusterState, secret: ISecret): Map<string, UsersSecret> {
  const uses = new Map<string, UsersSecret>();
  for (const use of listUsersSecrets(state)) {
    if (use.namespace !== namespaceOf(secret) || use.name !== nameOf(secret)) continue;
    const keys = use.key === undefined ? Object.keys(secret.data ?? {}) : [use.key];
    for (const key of keys) uses.set(key, use);
  }
  return uses;
}

function decodeValues(data: ISecret["data"] = {}): Values {
  return new Map(Object.entries(data).map(([key, text]) => [key, Buffer.from(text, "base64")]));
}
