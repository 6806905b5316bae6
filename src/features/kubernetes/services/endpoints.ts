// The EndpointSlice and Endpoints kinds: two derived views of the pods behind a Service.

import type { IEndpoint } from "kubernetes-models/discovery.k8s.io/v1/Endpoint";
import type { IEndpointSlice } from "kubernetes-models/discovery.k8s.io/v1/EndpointSlice";
import type { IEndpoints } from "kubernetes-models/v1/Endpoints";
import type { IService } from "kubernetes-models/v1/Service";
import { deriveUuid, hashText } from "../../../lib/text-hash.ts";
import { availabilityOf, isServing, nodeName, statusOf } from "../../../model/state/index.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { kubeNodeName, nameOf, namespaceOf } from "../object.ts";
import { podOfTask } from "../pods/find-task.ts";
import type { DerivedKind, Resource, View } from "../resource.ts";
import { listServiceSources, type ServiceEndpoint } from "./service-sources.ts";

const readOnlyReason =
  "Skein derives endpoints from a Service's selector. For a server outside the cluster, use a Service of the type ExternalName, which also takes an IPv4 address. Elect a leader with a Lease or ConfigMap: for Patroni, set kubernetes.use_endpoints to false";

export const endpointSliceResource: Resource<IEndpointSlice> = {
  group: "discovery.k8s.io",
  version: "v1",
  kind: "EndpointSlice",
  plural: "endpointslices",
  isNamespaced: true,
  readOnlyReason,
  columns: [
    nameColumn,
    { name: "AddressType", cell: ({ addressType }) => addressType },
    {
      name: "Ports",
      cell: ({ ports = [] }) => abbreviate(ports.map(({ port }) => `${port}`)) || "<unset>",
    },
    {
      name: "Endpoints",
      cell: ({ endpoints = [] }) =>
        abbreviate(endpoints.flatMap(({ addresses }) => addresses)) || "<unset>",
    },
    ageColumn,
  ],
  derived: deriveFromServices(buildSlices),
};

export const endpointsResource: Resource<IEndpoints> = {
  group: "",
  version: "v1",
  kind: "Endpoints",
  plural: "endpoints",
  shortNames: ["ep"],
  isNamespaced: true,
  readOnlyReason,
  columns: [nameColumn, { name: "Endpoints", cell: formatEndpoints }, ageColumn],
  derived: deriveFromServices(buildEndpoints),
};

/** Endpoints that have the same ports. */
type Subset = ReturnType<typeof groupByPorts>[number];

function deriveFromServices<T>(
  build: (service: IService, subsets: readonly Subset[]) => readonly T[],
): DerivedKind<T> {
  return {
    groups: (view) =>
      listServiceSources(view).map(({ key, inputs, buildService, listEndpoints }) => ({
        key,
        inputs,
        build() {
          const service = buildService();
          return build(service, groupByPorts(service, listEndpoints(), view));
        },
      })),
  };
}

function groupByPorts(service: IService, all: readonly ServiceEndpoint[], view: View) {
  const usable = all.filter(({ targets }) => targets.length === 0 || targets.some(Boolean));
  return [...Map.groupBy(usable, ({ targets }) => targets.join()).values()].map((group) => ({
    ports: (service.spec?.ports ?? []).flatMap(
      ({ name = "", protocol = "TCP", appProtocol }, i) => {
        const port = group[0]?.targets[i];
        return port ? { name, port, protocol, ...(appProtocol && { appProtocol }) } : [];
      },
    ),
    endpoints: group.map((each) => describeEndpoint(each, service, view)),
  }));
}

function describeEndpoint(
  { address, task, hostname }: ServiceEndpoint,
  { spec }: IService,
  view: View,
): IEndpoint {
  if (task === undefined) return { addresses: [address], conditions: { ready: true } };
  const { state, observations } = view;
  const status = statusOf(observations, task);
  const isReachable = availabilityOf(observations.members.get(task.nodeId)) !== undefined;
  const serving = isReachable && status !== undefined && isServing(status);
  const terminating = task.desired !== "running";
  const ready = spec?.publishNotReadyAddresses === true || (serving && !terminating);
  const { name, namespace, uid } = podOfTask(view, task);
  const zone = state.nodes.get(task.nodeId)?.labels["zone"];
  return {
    addresses: [address],
    conditions: { ready, serving, terminating },
    ...(hostname && { hostname }),
    nodeName: kubeNodeName(nodeName(state, task.nodeId)),
    targetRef: { kind: "Pod", name, namespace, uid },
    ...(zone && { zone }),
  };
}

function buildSlices(service: IService, subsets: readonly Subset[]): readonly IEndpointSlice[] {
  const [name, uid] = [nameOf(service), service.metadata?.uid ?? ""];
  return (subsets.length > 0 ? subsets : [{ ports: [], endpoints: [] }]).map((subset, i) => {
    const metadata = deriveMetadata(service, `${name}-${hashText(`${uid} ${i}`, 5)}`);
    return {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata: {
        ...metadata,
        labels: { ...metadata.labels, "kubernetes.io/service-name": name },
        ownerReferences: [{ apiVersion: "v1", kind: "Service", name, uid, controller: true }],
      },
      addressType: "IPv4",
      ...subset,
    };
  });
}

function buildEndpoints(service: IService, all: readonly Subset[]): readonly IEndpoints[] {
  const toAddress = ({
    addresses: [ip = ""],
    conditions: _conditions,
    zone: _zone,
    ...rest
  }: IEndpoint) => ({ ip, ...rest });
  const subsets = all.flatMap(({ ports, endpoints }) => {
    const { ready, unready } = Object.groupBy(endpoints, ({ conditions }) => {
      if (conditions?.ready) return "ready";
      return conditions?.terminating ? "omitted" : "unready";
    });
    if (!ready && !unready) return [];
    return {
      ...(ready && { addresses: ready.map(toAddress) }),
      ...(unready && { notReadyAddresses: unready.map(toAddress) }),
      ...(ports.length > 0 && { ports }),
    };
  });
  const metadata = deriveMetadata(service, nameOf(service));
  return [
    { apiVersion: "v1", kind: "Endpoints", metadata, ...(subsets.length > 0 && { subsets }) },
  ];
}

function deriveMetadata(service: IService, name: string) {
  const { uid, labels, creationTimestamp = "" } = service.metadata ?? {};
  return {
    name,
    namespace: namespaceOf(service),
    uid: deriveUuid(`${uid} ${name}`),
    creationTimestamp,
    labels: {
      ...labels,
      ...(service.spec?.clusterIP === "None" && { "service.kubernetes.io/headless": "" }),
    },
  };
}

function formatEndpoints({ subsets }: IEndpoints): string {
  if (subsets === undefined) return "<none>";
  return abbreviate(
    subsets.flatMap(({ addresses = [], ports }) =>
      addresses.flatMap(({ ip }) => ports?.map(({ port }) => `${ip}:${port}`) ?? ip),
    ),
  );
}

function abbreviate(items: readonly string[], shown = 3): string {
  return (
    items.slice(0, shown).join() +
    (items.length > shown ? ` + ${items.length - shown} more...` : "")
  );
}
