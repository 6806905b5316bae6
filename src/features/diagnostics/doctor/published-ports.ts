// Plans and reports the connection test of published ports, which detects firewalls outside the
// host too.

import { z } from "zod";
import type { Finding } from "../../../api/contract/index.ts";
import type { NodeId } from "../../../lib/index.ts";
import {
  type ClusterState,
  compareText,
  isScaledToZero,
  memberStatus,
  type Observations,
  splitAddress,
} from "../../../model/state/index.ts";
import { listAllPublishedPorts } from "../../../model/state/network/published-ports.ts";
import { listAllRules } from "../../../model/state/routes/backends.ts";

const maxPorts = 64;

/** The published ports of the node named `to` that did not accept a connection. */
export const portProbeSchema = z.object({
  to: z.string().max(128),
  closed: z.array(z.int()).max(maxPorts),
});

export type PortProbe = z.infer<typeof portProbeSchema>;

type Inputs = {
  readonly self: NodeId;
  readonly state: ClusterState;
  readonly observations: Observations;
};

/** Tries the TCP ports of the next live node in a ring, so that each node is tested once. */
export async function probePublishedPorts(
  { self, state, observations }: Inputs,
  isOpen: (target: { readonly host: string; readonly port: number }) => Promise<boolean>,
): Promise<PortProbe | undefined> {
  const others = [...state.nodes.values()]
    .filter(({ id }) => id !== self && memberStatus(observations, id) === "alive")
    .sort((a, b) => compareText(a.id, b.id));
  const node = others.find(({ id }) => compareText(id, self) > 0) ?? others[0];
  const report = node && observations.reports.get(node.id);
  const host = node && splitAddress(node.address)?.host;
  if (!node || !report || !host || report.isDialOutOnly) return undefined;
  const ingressPorts = [...listAllRules(state)].flatMap(({ rule }) =>
    rule.https?.mode === "off" ? report.httpPort : [report.httpPort, report.httpsPort],
  );
  const published = listAllPublishedPorts(state)
    .flatMap(({ key, port }) => {
      const service = state.services.get(key);
      // A connection would wake the service.
      return service && isScaledToZero(service) ? [] : port;
    })
    .filter(({ protocol, address = host }) => protocol === "tcp" && address === host)
    .flatMap(({ published: first, count = 1 }) => (first ? [first, first + count - 1] : []));
  const ports = [...new Set([...ingressPorts, ...published])]
    .flatMap((port) => port || [])
    // A port that the node could not bind has its own finding.
    .filter((port) => !report.portProblems?.some((problem) => problem.port === port))
    .slice(0, maxPorts);
  const open = await Promise.all(ports.map((port) => isOpen({ host, port })));
  return { to: node.name, closed: ports.filter((_, index) => !open[index]) };
}

/** Only a warning, since a port may be open to its clients and closed to nodes. */
export function findClosedPorts(from: string, { to, closed }: PortProbe): readonly Finding[] {
  if (closed.length === 0) return [];
  return [
    {
      severity: "warning",
      message: `${from} cannot connect to published TCP ${closed.length === 1 ? "port" : "ports"} ${closed.join(", ")} of ${to}.`,
      remedy: `Unless that is intended, check the firewall of ${to}, and any security group or router in front of it.`,
    },
  ];
}
