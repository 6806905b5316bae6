// The Secrets that hold the basic auth users of routes. Each node decrypts them for its own proxy.

import { filterIndex } from "../../../lib/map-index.ts";
import type { ProxyOptions } from "../../spec/network/ingress-spec.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { ObjectName } from "../objects/stored-object.ts";
import { type ActiveRule, activeRules } from "./active-rules.ts";

export type UsersSecret = ObjectName & { readonly id: string; readonly key: string | undefined };
export type Users = NonNullable<ProxyOptions["users"]>;
/** By the id of a {@link UsersSecret}. A route without an entry admits nobody. */
export type RouteUsers = ReadonlyMap<string, Users>;

const withUsersSecret = filterIndex<string, ActiveRule>((rule) => rule.usersSecret !== undefined);

/** Keeps its identity while those rules do. */
export function rulesWithUsersSecret(state: ClusterState): ReadonlyMap<string, ActiveRule> {
  return withUsersSecret(activeRules(state));
}

export function usersSecretOf({
  object,
  usersSecret,
}: Partial<Pick<ActiveRule, "object" | "usersSecret">>): UsersSecret | undefined {
  if (object === undefined || usersSecret === undefined) return undefined;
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
