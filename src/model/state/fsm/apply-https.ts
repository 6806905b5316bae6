// Applies the commands that change certificates and shared TLS state.

import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { type AccountKeyResult, getStoredHost, type HttpsState } from "../https.ts";

export function putHttps(
  state: ClusterState,
  { shared, replacesAuthority, accountKeyResult }: CommandOf<"put_https">,
): ApplyResult {
  let before: HttpsState = state.https ?? { hosts: new Map() };
  if (accountKeyResult !== undefined) before = withAccountKeyResult(before, accountKeyResult);
  if (shared.nextAccount !== undefined && before.nextAccount === undefined) {
    const { accountProblem: _ofEarlierChange, ...rest } = before;
    before = rest;
  }
  const { authority, account, nextAccount, plainHosts = [] } = before;
  const https = {
    ...before,
    ...shared,
    ...(authority && !replacesAuthority && { authority }),
    ...(account && { account }),
    ...(nextAccount && { nextAccount }),
    ...(shared.plainHosts && { plainHosts: [...new Set([...plainHosts, ...shared.plainHosts])] }),
  };
  return accepted({ ...state, https });
}

/** Ignores the late result of an earlier change, as from a former leader. */
function withAccountKeyResult(https: HttpsState, result: AccountKeyResult): HttpsState {
  const { nextAccount, accountProblem: _earlier, ...rest } = https;
  const { box, outcome, problem: accountProblem = "" } = result;
  if (nextAccount?.box !== box) return https;
  if (outcome === "replaced") return { ...rest, account: nextAccount };
  if (outcome === "refused") return { ...rest, accountProblem };
  return { ...https, accountProblem };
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
