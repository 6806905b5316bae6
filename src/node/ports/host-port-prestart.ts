// Applies the port guard to ports in mode `host`. It looks before the start, since an engine may
// divert a port with a NAT rule without binding it.

import { RuntimeError } from "../../agent/runtime/errors.ts";
import { splitServiceKey } from "../../lib/index.ts";
import type { PortSpec } from "../../model/spec/index.ts";
import {
  conflictsWithAny,
  formatPortClaim,
  listSharedPorts,
  portsConflict,
  splitRange,
  toWidestClaim,
} from "../../model/spec/network/port-claims.ts";
import type { PrestartHook } from "../feature.ts";
import type { HostProbes, PortGuard } from "./port-guard.ts";
import type { HostPort } from "./port-history.ts";
import { explainClosedPort } from "./withheld-ports.ts";

/** The hook throws RuntimeError `port_in_use` if a port stays closed. */
export function createHostPortPrestart(
  guard: PortGuard,
  host: HostProbes,
  httpsPort: number | undefined,
): PrestartHook {
  /** The requested ports on which something other than the proxy listens. */
  async function findTaken(requested: readonly PortSpec[]): Promise<readonly HostPort[]> {
    // The proxy may open or close a port during the listing.
    const before = host.listProxyPorts();
    const listeners = await host.listListeners();
    const proxyPorts = [
      ...before,
      ...host.listProxyPorts(),
      { protocol: "tcp", published: httpsPort } as const,
    ];
    return requested
      .map(toWidestClaim)
      .flatMap((port) => listeners.flatMap((listener) => listSharedPorts(port, listener)))
      .filter((port) => !conflictsWithAny(port, proxyPorts));
  }

  /** Narrows a range from which the engine picks to its longest part without a closed port. */
  function restrictPort(port: PortSpec, namespace: string, foreign: readonly HostPort[]): PortSpec {
    const requested = toWidestClaim(port);
    const closed = [
      ...guard.claim(namespace, requested),
      ...foreign.filter((held) => portsConflict(held, requested)),
    ];
    const [first] = closed;
    if (first === undefined) return port;
    const ports = [...new Set(closed.map(({ published }) => published))];
    const parts = port.among ? splitRange(port.among, ports) : [];
    const [longest] = parts.toSorted((a, b) => b.last - b.first - (a.last - a.first));
    if (longest !== undefined) return { ...port, among: longest };
    const { cause, remedy } = explainClosedPort(guard.facts, namespace, first);
    const summary = `Port ${formatPortClaim(first)} ${cause}`;
    const inUse = ports.filter((number) => foreign.some(({ published }) => published === number));
    throw new RuntimeError("port_in_use", `${summary}. ${remedy}`, {
      reason: "port_in_use",
      details: { ports: inUse, summary, remedy },
    });
  }

  return async (request, options) => {
    const { template, taskId } = request;
    if (template.hostPorts.length === 0) return request;
    const task = guard.facts.state.tasks.get(taskId);
    if (task === undefined) throw new Error("The task was removed. No action is needed.");
    const { namespace } = splitServiceKey(task.service);
    await guard.whenReady(options);
    const conflicts = (await findTaken(template.hostPorts)).map((port) => ({ ...port, namespace }));
    // SSH may have moved to that port since the last detection.
    if (conflicts.length > 0) await guard.detectSsh(options);
    const foreign = await guard.selectForeign(conflicts, options);
    guard.recordForeign(foreign);
    const hostPorts = template.hostPorts.map((port) => restrictPort(port, namespace, foreign));
    return { ...request, template: { ...template, hostPorts } };
  };
}
