// Finds frontends, and the addresses and ports that they hold.

import { type ServiceKey, serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { filterIndex } from "../../../lib/map-index.ts";
import type { PortSpec } from "../../spec/index.ts";
import { intersectRanges } from "../../spec/network/allow-list.ts";
import { type ClusterState, compareText } from "../cluster-state.ts";
import { findObject, hasRecord, type ObjectWith, recordsOf } from "../objects/stored-object.ts";
import { allowedByClasses } from "../routes/route-classes.ts";
import type { FrontendPort, FrontendRecord } from "./frontend-record.ts";

export type Frontend = ObjectWith<"frontend">;

type Objects = Pick<ClusterState, "objects">;

/** No service name contains a colon. */
const keyPrefix = "svc:";

/** The key under which a frontend appears among the services of a route table. */
export function frontendKey(namespace: string, name: string): ServiceKey {
  return serviceKey(namespace, keyPrefix + name);
}

/** Undefined for the key of a service. */
export function parseFrontendKey(key: ServiceKey) {
  const { namespace, name } = splitServiceKey(key);
  return name.startsWith(keyPrefix) ? { namespace, name: name.slice(keyPrefix.length) } : undefined;
}

export function findFrontend(state: Objects, key: ServiceKey): Frontend | undefined {
  const name = parseFrontendKey(key);
  const object = name && findObject(state, { kind: "Service", ...name });
  return hasRecord(object, "frontend") ? object : undefined;
}

/** Orders frontends from the oldest. */
export function compareFrontends(a: Frontend, b: Frontend): number {
  return (
    a.createdAtMs - b.createdAtMs ||
    compareText(a.namespace, b.namespace) ||
    compareText(a.name, b.name)
  );
}

/** Finds a TCP port by its number or name. */
export function findFrontendPort(
  { ports }: FrontendRecord,
  wanted: number | string,
): FrontendPort | undefined {
  return ports.find(
    ({ protocol, port, name }) => protocol === "tcp" && (port === wanted || name === wanted),
  );
}

/** The virtual IP that clients connect to. A headless frontend and an alias have none. */
export function clusterIpOf({ address, isHeadless, externalName }: FrontendRecord) {
  return isHeadless || externalName !== undefined ? undefined : address;
}

/** The ports that a frontend publishes on every node. Their targets are the frontend's own ports. */
export function listPublishedPorts({ ports }: FrontendRecord): readonly PortSpec[] {
  return ports.flatMap(({ protocol, port, nodePort, publication, appProtocol }) =>
    [...new Set([nodePort, publication === "granted" ? port : undefined])].filter(Boolean).map(
      (published): PortSpec => ({
        published,
        target: port,
        protocol,
        mode: "ingress",
        appProtocol: appProtocol ? "tcp" : "auto",
        ...(appProtocol === "h2c" && { isH2c: true }),
      }),
    ),
  );
}

/** The client addresses that may use a frontend's published ports. Undefined for everyone. */
export function allowedSourcesOf(
  state: ClusterState,
  { record }: Frontend,
): readonly string[] | undefined {
  return intersectRanges(record.allow, allowedByClasses(state, record.classes));
}

type PublishedPort = {
  readonly key: ServiceKey;
  readonly frontend: Frontend;
  readonly port: PortSpec;
};

const publishers = filterIndex(({ record }: Frontend) => listPublishedPorts(record).length > 0);
const portsByPublishers = new WeakMap<object, readonly PublishedPort[]>();

/** The published ports of all frontends. The list keeps its identity while their frontends do. */
export function publishedByFrontends(state: Objects): readonly PublishedPort[] {
  const frontends = publishers(recordsOf(state, "frontend"));
  return portsByPublishers.getOrInsertComputed(frontends, () =>
    [...frontends.values()].sort(compareFrontends).flatMap((frontend) => {
      const key = frontendKey(frontend.namespace, frontend.name);
      return listPublishedPorts(frontend.record).map((port) => ({ key, frontend, port }));
    }),
  );
}
