import { atAddress, portsText } from "../spec/index.ts";
import type { PortProblem } from "./control-protocol.ts";
import type { RoutePlan } from "./route-table.ts";

/** The first that knows ports on one address, long ranges, and how to share its HTTP port. */
const narrowPortsRevision = 4;

/** The first that serves HTTPS. */
export const httpsRevision = 4;

type Process = { readonly revision: number; readonly socketPath: string };

/** The ports that a proxy leaves closed without a word, since it does not know their kind. */
export function portsUnknownTo(
  { revision, socketPath }: Process,
  plan: RoutePlan | undefined,
): readonly PortProblem[] {
  if (revision >= narrowPortsRevision || plan === undefined) return [];
  const ports = [
    ...(plan.narrowPorts ?? []).map((each) => ({ ...each, protocol: "tcp", count: 1 })),
    ...(plan.names?.services ?? []).flatMap(({ openings = [] }) => openings),
  ];
  return ports.map(({ port, count, address, protocol }) => ({
    port,
    ...(protocol === "udp" && { protocol }),
    ...(address && { address }),
    message: `Port ${atAddress(address, portsText(port, count))}/${protocol} is closed: the proxy runs since before the upgrade. Have it replaced: skein proxy --stop --socket ${socketPath}`,
  }));
}
