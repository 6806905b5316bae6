// A Service's defaults, and the allocated values that an update keeps or gives up.

import type { IService } from "kubernetes-models/v1/Service";
import type { IServiceSpec } from "kubernetes-models/v1/ServiceSpec";
import {
  defaultAddressRange,
  ipv4ToNumber,
  isInRange,
  parseCidr,
  sameValue,
} from "../../../model/state/index.ts";
import type { WriteContext } from "../resource.ts";

export const defaultAffinitySeconds = 10_800;

export function hasNodePorts({ type }: IServiceSpec): boolean {
  return type === "NodePort" || type === "LoadBalancer";
}

export function allocatesNodePorts(spec: IServiceSpec): boolean {
  return hasNodePorts(spec) && spec.allocateLoadBalancerNodePorts !== false;
}

const hasAddress = ({ type }: IServiceSpec) => type !== "ExternalName";
const isLoadBalancer = ({ type }: IServiceSpec) => type === "LoadBalancer";
const isExternal = (spec: IServiceSpec) =>
  hasNodePorts(spec) || (spec.type === "ClusterIP" && Boolean(spec.externalIPs?.length));

/** The fields that only some Services have, each with its condition. */
export const conditionalFields = [
  ["clusterIPs", hasAddress],
  ["ipFamilies", hasAddress],
  ["ipFamilyPolicy", hasAddress],
  ["externalTrafficPolicy", isExternal],
  ["allocateLoadBalancerNodePorts", isLoadBalancer],
  ["loadBalancerClass", isLoadBalancer],
  [
    "healthCheckNodePort",
    (spec: IServiceSpec) => isLoadBalancer(spec) && spec.externalTrafficPolicy === "Local",
  ],
] as const;

export function setServiceDefaults(service: IService): void {
  service.spec ??= {};
  const { spec } = service;
  spec.type ||= "ClusterIP";
  spec.sessionAffinity ||= "None";
  if (spec.sessionAffinity === "None") delete spec.sessionAffinityConfig;
  if (spec.sessionAffinity === "ClientIP")
    spec.sessionAffinityConfig = {
      clientIP: { timeoutSeconds: defaultAffinitySeconds, ...spec.sessionAffinityConfig?.clientIP },
    };
  for (const port of spec.ports ?? []) {
    port.protocol ||= "TCP";
    port.targetPort ||= port.port;
  }
  if (hasAddress(spec)) spec.internalTrafficPolicy ??= "Cluster";
  if (isExternal(spec)) spec.externalTrafficPolicy ||= "Cluster";
  if (isLoadBalancer(spec)) spec.allocateLoadBalancerNodePorts ??= true;
}

export function prepareService({ spec = {} }: IService, context: WriteContext<IService>): void {
  const previous = context.previous?.spec ?? {};
  dropForeignAddress(spec, context);
  // A client that knows only `clusterIP` leaves the list as it was.
  if (sameValue(spec.clusterIPs, previous.clusterIPs)) delete spec.clusterIPs;
  for (const [field, applies] of [["clusterIP", hasAddress] as const, ...conditionalFields]) {
    if (!applies(spec) && sameValue(spec[field], previous[field])) delete spec[field];
  }
  if (hasAddress(spec)) {
    if (previous.clusterIP) spec.clusterIP ||= previous.clusterIP;
    spec.ipFamilies ??= ["IPv4"];
    spec.ipFamilyPolicy ??= previous.ipFamilyPolicy ?? "SingleStack";
  } else delete spec.internalTrafficPolicy;
  if (spec.clusterIP) spec.clusterIPs ??= [spec.clusterIP];
  carryOverNodePorts(spec, previous);
}

/** A Service that was exported from another cluster applies as if it had no address. */
function dropForeignAddress(spec: IServiceSpec, { view, findings }: WriteContext<IService>): void {
  const { clusterIP = "" } = spec;
  const range = view.state.addresses?.range ?? defaultAddressRange;
  if (Number.isNaN(ipv4ToNumber(clusterIP)) || isInRange(parseCidr(range), clusterIP)) return;
  findings.warn(
    "spec.clusterIP",
    `${clusterIP} is outside this cluster's range ${range}, so the Service has another address. Connect to it by name`,
  );
  delete spec.clusterIP;
  delete spec.clusterIPs;
}

function carryOverNodePorts(spec: IServiceSpec, { ports: before = [] }: IServiceSpec): void {
  const { ports = [] } = spec;
  const requested = new Set(ports.map(({ nodePort }) => nodePort));
  for (const port of ports) {
    const kept = before.find(({ name }) => name === port.name)?.nodePort;
    if (allocatesNodePorts(spec) && kept && !requested.has(kept)) port.nodePort ||= kept;
    if (!hasNodePorts(spec) && before.some(({ nodePort }) => nodePort === port.nodePort))
      delete port.nodePort;
  }
}
