import { type Applied, accepted, type CommandOf, rejected } from "../applied.ts";
import type { ClusterState } from "../cluster-state.ts";
import { type Https, storedHost } from "../https.ts";

export function putHttps(state: ClusterState, { shared }: CommandOf<"put_https">): Applied {
  const before: Https = state.https ?? { hosts: new Map() };
  const { authority, account, plainHosts = [] } = before;
  const https = {
    ...before,
    ...shared,
    ...(authority && { authority }),
    ...(account && { account }),
    ...(shared.plainHosts && { plainHosts: [...new Set([...plainHosts, ...shared.plainHosts])] }),
  };
  return accepted({ ...state, https });
}

/** Of two that believe to lead, only one gets to order: the other has seen an older version. */
export function putHosts(state: ClusterState, { changes }: CommandOf<"put_hosts">): Applied {
  const hosts = new Map(state.https?.hosts);
  for (const { host, seen, record } of changes) {
    if (storedHost(state, host).version !== seen) {
      return rejected(state, "stale", `The certificate of ${host} has just changed. Try again.`);
    }
    if (record === undefined) hosts.delete(host);
    else hosts.set(host, { version: state.index, record });
  }
  return accepted({ ...state, https: { ...state.https, hosts } });
}

/** Notes the names that are routed at the moment at which the cluster learns of HTTPS. */
export function withPlainHosts(state: ClusterState): ClusterState {
  const rules = [...state.services.values()].flatMap(({ spec }) => spec.ingress);
  if (rules.length === 0) return state;
  const shared = { plainHosts: rules.map(({ host }) => host) };
  return putHttps(state, { kind: "put_https", shared }).state;
}
