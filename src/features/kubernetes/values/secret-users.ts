// Relates a Secret to the routes that read their basic auth users from it.

import type { ISecret } from "kubernetes-models/v1/Secret";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { rulesWithUsersSecret } from "../../../model/state/routes/users-secrets.ts";
import { parseUsers } from "../../secrets/route-users.ts";
import { describeGains, listNewUsers } from "../../services/review/gained-access.ts";
import { nameOf, namespaceOf } from "../object.ts";
import type { WriteContext } from "../resource.ts";

export function describeNewUsers(
  secret: ISecret,
  { view, previous }: WriteContext<ISecret>,
): readonly string[] {
  const byKey = Map.groupBy(listReaders(view.state, secret), (rule) => rule.usersSecret?.key);
  const gains = [...byKey].flatMap(([key, rules]) => {
    const clients = listNewUsers(readUsers(previous, key), readUsers(secret, key));
    return rules.map((rule) => ({ subject: hostRouteName(rule), clients }));
  });
  return describeGains(gains);
}

/** Whether a route reads users from that key. */
export function holdsUsers(state: ClusterState, secret: ISecret, key: string): boolean {
  return listReaders(state, secret).some((rule) => (rule.usersSecret?.key ?? key) === key);
}

function listReaders(state: ClusterState, secret: ISecret) {
  return [...rulesWithUsersSecret(state).values()].filter(
    ({ object, usersSecret }) =>
      object.namespace === namespaceOf(secret) && usersSecret?.name === nameOf(secret),
  );
}

function readUsers(secret: ISecret | undefined, key: string | undefined) {
  const entries = Object.entries(secret?.data ?? {});
  return parseUsers(
    new Map(entries.map(([name, text]) => [name, Buffer.from(text, "base64")])),
    key,
  );
}
