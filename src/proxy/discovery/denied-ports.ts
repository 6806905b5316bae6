// Plans the TCP connections that the kernel refuses for network policies. The proxy enforces the
// same policies, but only after the handshake, which a client may take for success.

import { countIndex, filterIndex } from "../../lib/map-index.ts";
import { sameValue } from "../../model/state/index.ts";
import { isIsolated } from "../../model/state/policies/task-policy.ts";
import type { DiscoveryService } from "./discovery-table.ts";
import {
  type DeniedPort,
  hostSourceAddress,
  type NatPlan,
  type ServiceAddressPort,
} from "./nat-plan.ts";
import { checkPodPolicy } from "./pod-policy.ts";
import { listListeningTasks, type ServiceDirectory } from "./service-directory.ts";

export type DenialInputs = {
  readonly directory: ServiceDirectory;
  /** The ports that have a listener, by owner: a service key, or the resolver's address. */
  readonly ports: ReadonlyMap<string, NatPlan["servicePorts"]>;
  /** With more pairs of a local container and a TCP port, denials are left to the proxy. */
  readonly deniedPairsMax?: number;
};

const selectIsolated = filterIndex(({ tasks }: DiscoveryService) =>
  tasks.some(({ policy }) => isIsolated(policy)),
);

const countProtocols = countIndex((ports: NatPlan["servicePorts"]) =>
  ports.map(({ protocol }) => protocol),
);

export function hasIsolatedPods({ table }: ServiceDirectory): boolean {
  return selectIsolated(table.services).size > 0;
}

/** Lists the source addresses that get rules. */
function listSources({
  directory,
  ports,
  deniedPairsMax = Infinity,
}: DenialInputs): readonly string[] {
  if (!hasIsolatedPods(directory)) return [];
  const sources = [hostSourceAddress, ...directory.containers.keys()];
  const pairs = sources.length * (countProtocols(ports).get("tcp") ?? 0);
  return pairs <= deniedPairsMax ? sources : [];
}

/** Returns why policies deny a source every task behind a port, or undefined if one is allowed. */
export function findPortDenial(
  directory: ServiceDirectory,
  source: string,
  servicePort: ServiceAddressPort,
) {
  const origin = source === hostSourceAddress ? "machine" : directory.containers.get(source);
  const entry = directory.entries.get(servicePort.address);
  if (origin === undefined || entry === undefined) return undefined;
  let denial: ReturnType<typeof checkPodPolicy>;
  for (const task of listListeningTasks(entry, servicePort.protocol, servicePort.port)) {
    denial = checkPodPolicy(directory, origin, task, servicePort);
    if (denial === undefined) break;
  }
  return denial;
}

/** Plans the ports of `owners` for all sources, and all ports for `changedSources`. */
export function planDeniedPorts(
  inputs: DenialInputs,
  owners: readonly string[],
  changedSources: ReadonlySet<string>,
): readonly DeniedPort[] {
  const { directory, ports } = inputs;
  return listSources(inputs).flatMap((source) =>
    (changedSources.has(source) ? [...ports.keys()] : owners)
      .flatMap((owner) => ports.get(owner) ?? [])
      .filter((to) => to.protocol === "tcp" && findPortDenial(directory, source, to))
      .map(({ address, port }) => ({ source, address, port })),
  );
}

/** Finds the sources whose denials may differ even for an unchanged service. */
export function findChangedSources(before: DenialInputs, after: DenialInputs): ReadonlySet<string> {
  const identify = ({ directory }: DenialInputs, source: string) => {
    const task = directory.containers.get(source)?.task;
    return [task?.id, task?.address, task?.policy];
  };
  const old = new Set(listSources(before));
  const current = new Set(listSources(after));
  const changed = old.symmetricDifference(current);
  for (const source of old.intersection(current))
    if (!sameValue(identify(before, source), identify(after, source))) changed.add(source);
  return changed;
}

/** A frontend's entry lacks the policies of its pods, and so does not change with them. */
export function listDependentFrontends(
  directory: ServiceDirectory,
  key: string,
): readonly string[] {
  return (directory.table.services.get(key)?.tasks ?? [])
    .filter(({ policy }) => policy !== undefined)
    .flatMap(({ address }) => directory.listFrontendsOf(address).map((frontend) => frontend.key));
}
