// Applies the commands that change certificates and shared TLS state.

import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { getStoredHost, type HttpsState } from "../https.ts";

export function putHttps(
  state: ClusterState,
  { shared, replacesAuthority }: CommandOf<"put_https">,
): ApplyResult {
  const before: HttpsState = state.https ?? { hosts: new Map() };
  const { authority, account, plainHosts = [] } = before;
  const https = {
    ...before,
    ...shared,
    ...(authority && !replacesAuthority && { authority }),
    ...(account && { account }),
    ...(shared.plainHosts && { plainHosts: [...new Set([...plainHosts, ...shared.plainHosts])] }),
  };
  return accepted({ ...state, https });
}

/**
 * Compare-and-swap on host records, so that a deposed leader and its successor cannot both place an
 * order.
 */
export function putHosts(state: ClusterState, { changes }: CommandOf<"put_hosts">): ApplyResult {
  const hosts = new Map(state.https?.hosts);
  for (const { host, seen, record } of changes) {
    if (getStoredHost(state, host).version !== seen) {
      return rejected(
        state,
        "stale",
        `The certificate of ${host} was changed concurrently. Try again.`,
      );
    }
    if (record === undefined) hosts.delete(host);
    else hosts.set(host, { version: state.index, record });
  }
  return accepted({ ...state, https: { ...state.https, hosts } });
}

/** Records the hosts that are routed when the cluster version enables HTTPS. */
export function recordPlainHosts(state: ClusterState): ClusterState {
  const rules = [...state.services.values()].flatMap(({ spec }) => spec.ingress);
  if (rules.length === 0) return state;
  const shared = { plainHosts: rules.map(({ host }) => host) };
  return putHttps(state, { kind: "put_https", shared }).state;
}
