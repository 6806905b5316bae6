// The health checks that a new daemon runs on itself during upgrade verification.

import type { UpgradeVerification } from "../../../api/contract/cluster/upgrade.ts";
import { type Cell, messageOf, type ReadableCell, whenCell } from "../../../lib/index.ts";
import { rulesOf } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { UpgradeNews } from "../../../node/report/report-loop.ts";
import { renewProxy } from "./renew-proxy.ts";

const retryMs = 200;
/** Time for a node report to reach the other nodes and their proxies. */
export const spreadMs = 500;

export type Vitals = {
  readonly hasLooked: ReadableCell<boolean>;
  readonly routesIndex: ReadableCell<number>;
};

/**
 * Runs the checks and reports to the launcher. The proxy is replaced only once the daemon is
 * stable.
 */
export async function proveWell(
  context: NodeContext,
  parts: Vitals & { readonly trial: UpgradeVerification; readonly news: Cell<UpgradeNews> },
): Promise<void> {
  const { signal, paths, state, proxy, clock } = context;
  const { trial, news } = parts;
  await untilAtWork(context, parts);
  trial.report({ kind: "started" });
  await clock.sleep(trial.watchMs / 2, { signal });
  const closed = new Set((await proxy.problems({ signal })).map(({ port }) => port));
  const how = await renewProxy(context).catch((cause: unknown) => {
    throw new Error(`its proxy did not take over: ${messageOf(cause)} (see ${paths.proxyLog})`, {
      cause,
    });
  });
  const pid = proxy.pid.get();
  if (how === "restarted") await shakeOffTunnels(context, news);
  await clock.sleep(trial.watchMs / 2, { signal });
  await untilAtWork(context, parts);
  if (proxy.pid.get() !== pid || !proxy.isAttached)
    throw new Error(`its proxy exited (see ${paths.proxyLog})`);
  const problem = (await proxy.problems({ signal })).find(({ port }) => !closed.has(port));
  if (problem !== undefined) throw new Error(`its proxy does not serve port ${problem.port}`);
  trial.report({ kind: "well", rulesInForce: rulesOf(state.get()) });
}

/**
 * Waits until the daemon has applied the Raft log, listed its containers and sent routes to the
 * proxy.
 */
async function untilAtWork(
  { raft, clock, signal }: NodeContext,
  { hasLooked, routesIndex }: Vitals,
): Promise<void> {
  const hasCaughtUp = () =>
    raft.barrier({ signal }).then(
      () => true,
      () => false,
    );
  while (!(await hasCaughtUp())) await clock.sleep(retryMs, { signal });
  await whenCell(hasLooked, (has) => has, { signal });
  await whenCell(routesIndex, (index) => index > 0, { signal });
}

/**
 * Older proxies on other nodes do not notice a proxy restart, and would keep their tunnels until
 * these break in mid-request. They do close them when the route changes, so briefly report this
 * node as dial-out-only.
 */
async function shakeOffTunnels(
  { observations, clock, signal }: NodeContext,
  news: Cell<UpgradeNews>,
): Promise<void> {
  // Two dial-out-only nodes cannot reach each other.
  if (
    observations
      .get()
      .reports.values()
      .some(({ isDialOutOnly }) => isDialOutOnly)
  )
    return;
  const usual = news.get();
  news.set({ ...usual, isDialOutOnly: true });
  await clock.sleep(spreadMs, { signal });
  news.set(usual);
  await clock.sleep(spreadMs, { signal });
}
