// The changed defaults of published ports.

import { mayBeSearchServer } from "../../../model/spec/database.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import { searchPort } from "../../../model/spec/network/database-ports.ts";
import { namesAddress } from "../../../model/spec/network/public-ports.ts";
import type { FrontendPort } from "../../../model/state/frontends/frontend-record.ts";
import { resolveTargetPort } from "../../../model/state/frontends/select-pods.ts";
import { serviceKeyOf } from "../../../model/state/index.ts";
import { describeObject } from "../../../model/state/objects/stored-object.ts";
import { type ChangedDefault, type PreviousCluster, readObjects } from "./changed-default.ts";

export const portDefaults: readonly ChangedDefault[] = [
  {
    when: "deploy",
    change:
      "A database's port, or a port that bypasses a restricted route, answers only this cluster and private networks. Such a bypass on port 80 or 443 is closed.",
    remedy:
      'name an address, as in `0.0.0.0:5432:5432` or `hostIP: 0.0.0.0`, or annotate a Service with `skein.internal/public: "true"`',
    listAffected: listOwnersOfPrivatePorts,
    hasOldDefault: ({ keepsPortsOpen }) => keepsPortsOpen === true,
  },
  {
    when: "deploy",
    change: "A port that is private only because of a deleted route answers everyone.",
    remedy:
      "stop publishing it, name a private address in its entry, or give its Service `loadBalancerSourceRanges`",
    listAffected: listOwnersOfFormerRoutes,
    hasOldDefault: ({ formerRoutes }) => formerRoutes !== undefined,
  },
  {
    when: "deploy",
    change: "Port 9200 answers everyone, unless its image is a known Elasticsearch or OpenSearch.",
    remedy: "name a private address in its entry, or give its Service `loadBalancerSourceRanges`",
    listCaveat: "A listed Service that leads to such an image does not change.",
    listAffected: listOwnersOfPort9200,
    hasOldDefault: ({ keeps9200Private }) => keeps9200Private === true,
  },
  {
    when: "deploy",
    change: "A service whose networks are all `internal` publishes no port.",
    remedy: "add a network that is not internal",
    listAffected: ({ specs }) =>
      specs
        .filter(
          (spec) => isInternal(spec) && spec.ports.length + spec.template.hostPorts.length > 0,
        )
        .map(serviceKeyOf),
    hasOldDefault: (spec) =>
      isInternal(spec) && (spec.ports.length > 0 || spec.keepsPortsOpen === true),
    hasNewDefault: (spec) => isInternal(spec) && spec.ports.length === 0 && !spec.keepsPortsOpen,
  },
];

export function isInternal({ network }: ServiceSpec): boolean {
  return network?.attachments?.every((attachment) => attachment.isInternal) === true;
}

/** The upgrade to 0.6 has marked the owners of the ports that it left open. */
async function listOwnersOfPrivatePorts(cluster: PreviousCluster): Promise<readonly string[]> {
  const specs = cluster.specs.filter((spec) => spec.keepsPortsOpen && !isInternal(spec));
  const frontends = (await readObjects(cluster)).filter(
    ({ record }) => record?.type === "frontend" && record.keepsPortsOpen,
  );
  return [...specs.map(serviceKeyOf), ...frontends.map(({ object }) => describeObject(object))];
}

/** Only the backup of a cluster of 0.6 shows them. */
async function listOwnersOfFormerRoutes(cluster: PreviousCluster): Promise<readonly string[]> {
  const { client, signal } = cluster;
  const { services } = await client.call("backup", { signal });
  const objects = (await readObjects(cluster)).filter(
    ({ record, spec }) => (record?.type === "frontend" ? record : spec)?.formerRoutes,
  );
  return [
    ...services.filter(({ formerRoutes }) => formerRoutes).map(serviceKeyOf),
    ...objects.map(({ object }) => describeObject(object)),
  ];
}

async function listOwnersOfPort9200(cluster: PreviousCluster): Promise<readonly string[]> {
  const others = cluster.specs.filter(({ template }) => !mayBeSearchServer(template));
  const specs = others
    .filter((spec) => !spec.keepsPortsOpen && !isInternal(spec))
    .filter((spec) =>
      [...spec.ports, ...spec.template.hostPorts].some(
        (port) => port.target === searchPort && !namesAddress(spec, port),
      ),
    );
  const frontends = (await readObjects(cluster)).filter(({ object, record }) => {
    if (record?.type !== "frontend") return false;
    if (record.isPublic || record.keepsPortsOpen || record.allow) return false;
    const pods = others.filter(({ namespace }) => namespace === object.namespace);
    return record.ports.some((port) => isPublished9200(port, pods));
  });
  return [...specs.map(serviceKeyOf), ...frontends.map(({ object }) => describeObject(object))];
}

function isPublished9200(port: FrontendPort, specs: readonly ServiceSpec[]): boolean {
  if (port.nodePort === undefined && port.publication === undefined) return false;
  if (typeof port.target === "number") return port.target === searchPort;
  const targets = specs.map(
    ({ template: { sandbox } }) => sandbox && resolveTargetPort(port, sandbox),
  );
  return [port.port, ...targets].includes(searchPort);
}
