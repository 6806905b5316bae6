// Plans a frontend's entry in the discovery table. Its tasks are copies of the selected pods' own.

import type { ServiceKey } from "../../lib/index.ts";
import { networkName, podAttachments } from "../../model/spec/network/network-names.ts";
import { findFrontend } from "../../model/state/frontends/frontend.ts";
import type { FrontendRecord } from "../../model/state/frontends/frontend-record.ts";
import {
  findPodHostname,
  resolveTargetPort,
  type SelectedPod,
  selectPods,
} from "../../model/state/frontends/select-pods.ts";
import { taskAddress } from "../../model/state/index.ts";
import { listClosedPorts } from "./closed-ports.ts";
import {
  type DiscoveryService,
  type DiscoveryTask,
  type IpProtocol,
  ranks,
} from "./discovery-table.ts";
import { planLocalityTiers } from "./locality.ts";
import { createTaskDescriber, type DiscoveryInputs } from "./plan-discovery.ts";
import { planPublishedRanges } from "./published-ranges.ts";

/** Returns undefined if no frontend has this key. */
export function planFrontendEntry(
  inputs: DiscoveryInputs,
  key: ServiceKey,
): DiscoveryService | undefined {
  const { state } = inputs;
  const frontend = findFrontend(state, key);
  const address = frontend?.record.address;
  if (frontend === undefined || address === undefined) return undefined;
  const { record, namespace } = frontend;
  const { isHeadless, externalName, isSticky, affinityTimeoutMs } = record;
  const selected = selectPods(state, frontend);
  // A successor without a readiness probe gets the traffic before its ports are reported.
  const isReplacing = selected.some(({ task }) => task.desired !== "running");
  const byService = Map.groupBy(selected, ({ task }) => task.service);
  const tasks = [...byService].flatMap(([service, pods]) => {
    const describeTask = createTaskDescriber(inputs, service);
    return pods.flatMap((pod) => {
      const podAddress = taskAddress(state, pod.task);
      if (podAddress === undefined) return [];
      const hostname = findPodHostname(pod, frontend);
      const member = toMember(describeTask(pod.task, podAddress), pod, record);
      const mayBeSuccessor = isReplacing && pod.task.desired === "running";
      const closed = mayBeSuccessor ? [] : listClosedPorts(inputs, pod.task, member);
      return {
        ...member,
        ...(closed.length > 0 && { closed }),
        ...(hostname && { hostname }),
      };
    });
  });
  const tiers = planLocalityTiers(record.locality, tasks, inputs);
  return {
    key,
    address,
    networks: podAttachments.map((each) => ({ name: networkName(namespace, each), aliases: [] })),
    frontend: {
      ports: record.ports.map(({ name, protocol, port }) => ({
        ...(name && { name }),
        protocol,
        port,
      })),
      ...(isHeadless && { isHeadless }),
      ...(externalName && { externalName }),
      ...(isSticky && { isSticky }),
      ...(affinityTimeoutMs && { affinityTimeoutMs }),
    },
    ...planPublishedRanges(state, key),
    ...(tiers && { tiers }),
    places: [],
    tasks,
  };
}

/** Translates a pod's ports and rank into those that it has behind a frontend. */
function toMember(
  { rank: ownRank, ...own }: DiscoveryTask,
  { sandbox }: SelectedPod,
  record: FrontendRecord,
): DiscoveryTask {
  const targets = record.ports.flatMap((each) => {
    const target = resolveTargetPort(each, sandbox);
    return target === undefined ? [] : { protocol: each.protocol, port: each.port, target };
  });
  const listListening = (wanted: IpProtocol) =>
    targets.flatMap(({ protocol, port, target }) =>
      protocol === wanted && own[protocol].includes(target) ? port : [],
    );
  const rank = rankMember(ownRank, record);
  return {
    ...own,
    tcp: listListening("tcp"),
    udp: listListening("udp"),
    targets,
    ...(rank !== undefined && { rank }),
  };
}

function rankMember(
  rank: number | undefined,
  { includesUnready }: FrontendRecord,
): number | undefined {
  if (!includesUnready) return rank !== undefined && rank < ranks.starting ? rank : undefined;
  // A pod that does not run gets no connections, but its peers can look up its name.
  if (rank === undefined) return ranks.stopping;
  if (rank === ranks.stopping) return ranks.lastResort;
  return rank & ~(ranks.starting | ranks.unhealthy);
}
