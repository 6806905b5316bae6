// What a pod can learn about itself and its namespace: the downward API and service links.

import { splitServiceKey, type TaskId } from "../../lib/index.ts";
import { kubeNodeName } from "../../model/spec/pods/escape-name.ts";
import type { Labels } from "../../model/spec/pods/label-selector.ts";
import { clusterIpOf } from "../../model/state/frontends/frontend.ts";
import type { FrontendPort } from "../../model/state/frontends/frontend-record.ts";
import { type ClusterState, templateOf } from "../../model/state/index.ts";
import {
  apiAddress,
  apiPort,
  defaultAddressRange,
} from "../../model/state/network/address-range.ts";
import { splitAddress } from "../../model/state/node-routes.ts";
import { findBarePodRecord } from "../../model/state/objects/bare-pod.ts";
import { applyOverlay } from "../../model/state/objects/pod-edits.ts";
import { completionIndexLabel, podIdentity } from "../../model/state/objects/pod-identity.ts";
import { recordsOf } from "../../model/state/objects/stored-object.ts";

type HostFacts = {
  readonly capacity: { readonly cpuMillis: number; readonly memoryBytes: number };
  /** The pod's address. Absent with host networking. */
  readonly address?: string | undefined;
};

export type PodFacts = NonNullable<ReturnType<typeof findPodFacts>>;
type Variable = readonly [name: string, value: string];

export function findPodFacts(state: ClusterState, id: TaskId, { capacity, address }: HostFacts) {
  const task = state.tasks.get(id);
  if (task === undefined) return undefined;
  const [template, identity, node] = [
    templateOf(state, task),
    podIdentity(state, task),
    state.nodes.get(task.nodeId),
  ];
  if (!template?.sandbox || !identity || !node) return undefined;
  const { sandbox } = template;
  const index = identity.labels[completionIndexLabel];
  const edit = state.podEdits?.get(id) ?? findBarePodRecord(state, task.service);
  const annotations: Labels = {
    ...applyOverlay(sandbox.annotations, edit?.annotations),
    ...(index && { [completionIndexLabel]: index }),
  };
  const hostAddress = splitAddress(node.address)?.host ?? "";
  return {
    ...identity,
    namespace: splitServiceKey(task.service).namespace,
    annotations,
    template,
    sandbox,
    capacity,
    nodeName: kubeNodeName(node.name),
    hostAddress,
    address: address ?? hostAddress,
  };
}

export function readField(pod: PodFacts, path: string): string {
  const [, map, key] = /^metadata\.(labels|annotations)(?:\['(.*)'\])?$/.exec(path) ?? [];
  if (map !== undefined) {
    const entries = new Map(Object.entries(map === "labels" ? pod.labels : pod.annotations));
    if (key !== undefined) return entries.get(key) ?? "";
    return [...entries.keys()]
      .sort()
      .map((name) => `${name}=${JSON.stringify(entries.get(name))}`)
      .join("\n");
  }
  const fields = new Map([
    ["metadata.name", pod.name],
    ["metadata.namespace", pod.namespace],
    ["metadata.uid", pod.uid],
    ["spec.nodeName", pod.nodeName],
    ["spec.serviceAccountName", pod.sandbox.serviceAccount],
    ["status.hostIP", pod.hostAddress],
    ["status.hostIPs", pod.hostAddress],
    ["status.podIP", pod.address],
    ["status.podIPs", pod.address],
  ]);
  return fields.get(path) ?? "";
}

/** The variables that a container gets without asking. Its own take precedence. */
export function listImplicitVariables(
  state: ClusterState,
  { sandbox, namespace, labels }: PodFacts,
): readonly Variable[] {
  const frontends = sandbox.hasServiceLinks
    ? [...recordsOf(state, "frontend", namespace).values()]
    : [];
  const api = sandbox.serviceAccount && apiAddress(state.addresses?.range ?? defaultAddressRange);
  const index = labels[completionIndexLabel];
  return [
    ...formatLink("kubernetes", api, [{ name: "https", protocol: "tcp", port: apiPort }]),
    ...frontends.flatMap(({ name, record }) => formatLink(name, clusterIpOf(record), record.ports)),
    ...(index ? [["JOB_COMPLETION_INDEX", index] as const] : []),
  ];
}

type LinkedPort = Pick<FrontendPort, "name" | "protocol" | "port">;

function formatLink(
  service: string,
  address: string | undefined,
  ports: readonly LinkedPort[],
): Variable[] {
  const [first] = ports;
  if (!address || !first) return [];
  const url = ({ protocol, port }: LinkedPort) => `${protocol}://${address}:${port}`;
  const variables: Variable[] = [
    ["service_host", address],
    ["service_port", `${first.port}`],
    ["port", url(first)],
  ];
  for (const each of ports) {
    const prefix = `port_${each.port}_${each.protocol}`;
    if (each.name) variables.push([`service_port_${each.name}`, `${each.port}`]);
    variables.push(
      [prefix, url(each)],
      [`${prefix}_proto`, each.protocol],
      [`${prefix}_port`, `${each.port}`],
      [`${prefix}_addr`, address],
    );
  }
  return variables.map(([name, value]) => [
    `${service}_${name}`.toUpperCase().replaceAll("-", "_"),
    value,
  ]);
}
