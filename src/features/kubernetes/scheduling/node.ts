// Node, which is derived from a cluster member and its report.

import type { INode } from "kubernetes-models/v1/Node";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { parseBindAddress } from "../../../model/spec/network/port-address.ts";
import {
  type ClusterNode,
  memberStatus,
  sameValue,
  splitAddress,
} from "../../../model/state/index.ts";
import { nodeLabels } from "../../../model/state/scheduling/node-labels.ts";
import { schedulabilityCommands } from "../../../model/state/scheduling/schedulability.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { gitVersion, kubeNodeName, nameOf } from "../object.ts";
import { cordonTaint } from "../pods/compile-placement.ts";
import { formatCpu, formatMemory } from "../quantity.ts";
import type { RequestContext, Resource, View } from "../resource.ts";
import { notFound } from "../status.ts";
import { formatTime } from "../time.ts";

const rolePrefix = "node-role.kubernetes.io/";
const maxLabelKeyLength = 128;

export const nodeResource: Resource<INode> = {
  group: "",
  version: "v1",
  kind: "Node",
  plural: "nodes",
  shortNames: ["no"],
  isNamespaced: false,
  readOnlyReason: "nodes join and leave through Skein. See: skein node ls",
  selectableFields: ["spec.unschedulable"],
  columns: [
    nameColumn,
    { name: "Status", cell: formatStatus },
    { name: "Roles", cell: formatRoles },
    ageColumn,
    { name: "Version", cell: ({ status }) => status?.nodeInfo?.kubeletVersion ?? "" },
    wideColumn(
      "Internal-IP",
      ({ addresses }) => addresses?.find(({ type }) => type === "InternalIP")?.address,
    ),
    wideColumn("External-IP", () => "<none>"),
    wideColumn("OS-Image", ({ nodeInfo }) => nodeInfo?.osImage),
    wideColumn("Kernel-Version", ({ nodeInfo }) => nodeInfo?.kernelVersion),
    wideColumn("Container-Runtime", ({ nodeInfo }) => nodeInfo?.containerRuntimeVersion),
  ],
  derived: {
    groups: (view) =>
      view.state.nodes.values().map((node) => ({
        key: node.id,
        inputs: [
          node,
          view.observations.reports.get(node.id),
          memberStatus(view.observations, node.id),
        ],
        build: () => [buildNode(view, node)],
      })),
    update: updateNode,
  },
};

type NodeStatus = NonNullable<INode["status"]>;

function wideColumn(name: string, read: (status: NodeStatus) => string | undefined) {
  return { name, isWide: true, cell: ({ status = {} }: INode) => read(status) || "<unknown>" };
}

function formatStatus({ spec, status }: INode): string {
  const isReady = status?.conditions?.some(
    (each) => each.type === "Ready" && each.status === "True",
  );
  return `${isReady ? "Ready" : "NotReady"}${spec?.unschedulable ? ",SchedulingDisabled" : ""}`;
}

function formatRoles({ metadata }: INode): string {
  const keys = Object.keys(metadata?.labels ?? {}).filter((key) => key.startsWith(rolePrefix));
  return (
    keys
      .map((key) => key.slice(rolePrefix.length))
      .sort()
      .join(",") || "<none>"
  );
}

function buildNode(view: View, node: ClusterNode): INode {
  const report = view.observations.reports.get(node.id);
  const name = kubeNodeName(node.name);
  const creationTimestamp = formatTime(node.admittedAtMs);
  const host = splitAddress(node.address)?.host ?? node.address;
  const { cpuMillis = 0, memoryBytes = 0 } = report?.capacity ?? {};
  const capacity = { cpu: formatCpu(cpuMillis), memory: formatMemory(memoryBytes) };
  const isUnschedulable = node.isCordoned || node.eligibility === "drain";
  return {
    apiVersion: "v1",
    kind: "Node",
    metadata: {
      name,
      uid: deriveUuid(node.id),
      creationTimestamp,
      labels: nodeLabels({ node, report }),
    },
    spec: isUnschedulable ? { unschedulable: true, taints: [cordonTaint] } : {},
    status: {
      capacity,
      allocatable: capacity,
      conditions: [
        { type: "Ready", ...readiness(view, node), lastTransitionTime: creationTimestamp },
      ],
      addresses: [
        { type: parseBindAddress(host) ? "InternalIP" : "InternalDNS", address: host },
        { type: "Hostname", address: name },
      ],
      nodeInfo: {
        operatingSystem: report?.platform.os ?? "",
        architecture: report?.platform.arch ?? "",
        containerRuntimeVersion: report ? `${report.runtime}://${report.runtimeVersion}` : "",
        kubeletVersion: gitVersion,
        machineID: node.id,
        bootID: "",
        systemUUID: "",
        kernelVersion: "",
        osImage: "",
        kubeProxyVersion: "",
      },
    },
  };
}

function readiness({ observations }: View, { id, shutdown }: ClusterNode) {
  // The words of a kubelet during a graceful node shutdown.
  if (shutdown)
    return { status: "False", reason: "KubeletNotReady", message: "node is shutting down" };
  const report = observations.reports.get(id);
  if (report === undefined || memberStatus(observations, id) !== "alive")
    return {
      status: "Unknown",
      reason: "NodeStatusUnknown",
      message: "The daemon does not respond.",
    };
  return report.isEngineSilent
    ? {
        status: "False",
        reason: "KubeletNotReady",
        message: "The container engine does not respond.",
      }
    : { status: "True", reason: "KubeletReady", message: "The daemon responds." };
}

async function updateNode(object: INode, previous: INode, context: RequestContext): Promise<void> {
  const { view, findings, submit } = context;
  const name = nameOf(object);
  const node = view.state.nodes.values().find((each) => kubeNodeName(each.name) === name);
  if (node === undefined) throw notFound(nodeResource, name);
  const { unschedulable = false, taints = [], ...others } = object.spec ?? {};
  if (taints.some((taint) => !sameValue(taint, previous.spec?.taints?.[0])))
    findings.forbidden(
      "spec.taints",
      "Skein has no taints. Cordon the node, or use labels and node affinity",
    );
  for (const field of Object.keys(others))
    findings.forbidden(`spec.${field}`, "only labels and spec.unschedulable can change. Remove it");
  for (const field of ["annotations", "finalizers", "ownerReferences"] as const)
    if (object.metadata?.[field]) findings.warn(`metadata.${field}`, "is not stored for a node");
  const labels = diffLabels(findings, node, previous, object);
  findings.throwIfInvalid(nodeResource, name);
  if (Object.keys(labels).length > 0) await submit({ kind: "label_node", nodeId: node.id, labels });
  if (unschedulable === (previous.spec?.unschedulable ?? false)) return;
  for (const command of schedulabilityCommands(node, unschedulable ? "cordon" : "active"))
    await submit(command);
}

function diffLabels(findings: Findings, node: ClusterNode, previous: INode, object: INode) {
  const before = new Map(Object.entries(previous.metadata?.labels ?? {}));
  const after = new Map(Object.entries(object.metadata?.labels ?? {}));
  const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
    (key) => before.get(key) !== after.get(key),
  );
  for (const key of changed) {
    if (key.length > maxLabelKeyLength)
      findings.invalid("metadata.labels", key, `use at most ${maxLabelKeyLength} characters`);
    if (!after.has(key) && !Object.hasOwn(node.labels, key))
      findings.forbidden(
        `metadata.labels[${key}]`,
        "Skein derives this label. Keep it, or give it another value",
      );
  }
  return Object.fromEntries(changed.map((key) => [key, after.get(key) ?? null]));
}
