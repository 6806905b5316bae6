// The Secrets that hold the basic auth users of routes. Each node decrypts them for its own proxy.

import { filterIndex } from "../../../lib/map-index.ts";
import type { ProxyOptions } from "../../spec/network/ingress-spec.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { ObjectName, ObjectWith } from "../objects/stored-object.ts";
import { findValueSet } from "../secrets/value-sets.ts";
import { type ActiveRule, activeRules } from "./active-rules.ts";
import { type Revocation, readIngressOptions } from "./revocation.ts";
import type { RouteRule } from "./route-record.ts";

export type UsersSecret = ObjectName & { readonly id: string; readonly key: string | undefined };
export type Users = NonNullable<ProxyOptions["users"]>;
/** By the id of a {@link UsersSecret}. A route without an entry admits nobody. */
export type RouteUsers = ReadonlyMap<string, Users>;

const withUsersSecret = filterIndex<string, ActiveRule>((rule) => rule.usersSecret !== undefined);

/** Keeps its identity while those rules do. */
export function rulesWithUsersSecret(state: ClusterState): ReadonlyMap<string, ActiveRule> {
  return withUsersSecret(activeRules(state));
}

export function usersSecretOf({ object, usersSecret }: ActiveRule): UsersSecret | undefined {
  if (usersSecret === undefined) return undefined;
  const { namespace } = object;
  const { name, key } = usersSecret;
  return { kind: "Secret", namespace, name, key, id: [namespace, name, key].join("/") };
}

export function listUsersSecrets(state: ClusterState): readonly UsersSecret[] {
  const all = [...rulesWithUsersSecret(state).values()].flatMap(
    (rule) => usersSecretOf(rule) ?? [],
  );
  return [...new Map(all.map((secret) => [secret.id, secret])).values()];
}

/**
 * Returns the digests of an Ingress's users, which stand for them in its list of revocations.
 * Undefined if it has no Secret of users, or if that is missing or has no digests.
 */
export function readUserDigests(
  state: ClusterState,
  namespace: string,
  secret: RouteRule["usersSecret"],
): string[] | undefined {
  if (secret === undefined) return undefined;
  const users = findValueSet(state, { kind: "Secret", namespace, name: secret.name })?.record.users;
  return users
    ?.filter(({ key }) => secret.key === undefined || key === secret.key)
    .flatMap(({ digests }) => digests);
}

/** Returns the networks of an Ingress, or the digests of its users. */
export function readIngressList(
  state: ClusterState,
  { namespace, record }: ObjectWith<"route">,
  key: Revocation["key"],
): string[] | undefined {
  if (key === "allow") return readIngressOptions(record)?.allow;
  return readUserDigests(state, namespace, record.rules[0]?.usersSecret);
}
