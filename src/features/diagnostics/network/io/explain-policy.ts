// Explains that a NetworkPolicy denies a connection.

import { findDeniedDirection } from "../../../../model/state/policies/evaluate-policy.ts";
import {
  type DiscoveryService,
  type DiscoveryTask,
  findPodDenial,
  type IpProtocol,
  type ServiceDirectory,
} from "../../../../proxy/discovery/index.ts";

type Query = {
  readonly directory: ServiceDirectory;
  readonly from: DiscoveryService;
  readonly target: { readonly protocol: IpProtocol; readonly port?: number | undefined };
};

/** Undefined if any task of the client may reach one of these tasks. */
export function findPolicyObstacle(
  { directory, from, target }: Query,
  tasks: readonly DiscoveryTask[],
  port: number | undefined,
) {
  if (port === undefined) return undefined;
  const denials = from.tasks.flatMap((task) =>
    tasks.map((to) => findPodDenial(directory, { task, service: from }, to, { ...target, port })),
  );
  const [first] = denials;
  if (first === undefined || denials.includes(undefined)) return undefined;
  return first.why === "egress_policy"
    ? describeDenial("egress", first.from)
    : describeDenial("ingress", first.to);
}

/** For a target outside the cluster. If an IP block might allow it, the probe decides. */
export function findEgressObstacle({ from, target: { protocol, port } }: Query) {
  const isDenied = ({ policy }: DiscoveryTask) =>
    port !== undefined &&
    !policy?.egress?.some(({ peers }) => peers?.some((peer) => "cidrs" in peer)) &&
    findDeniedDirection({ policy }, {}, { protocol, port }) !== undefined;
  return from.tasks.length > 0 && from.tasks.every(isDenied)
    ? describeDenial("egress", from.key)
    : undefined;
}

function describeDenial(direction: string, service: string) {
  return {
    cause: "network_policy",
    message: `A NetworkPolicy limits the ${direction} of ${service}, and no rule allows this connection.`,
    remedy: `Add an ${direction} rule for the peer and the destination's own port.`,
  } as const;
}
