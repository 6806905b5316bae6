// The changed defaults of published ports.

import type { ServiceSpec } from "../../../model/spec/index.ts";
import { raiseClusterVersion } from "../../../model/state/fsm/apply-nodes.ts";
import { maxClusterVersion } from "../../../model/state/fsm/cluster-version.ts";
import {
  type ClusterState,
  emptyClusterState,
  type Service,
  serviceKeyOf,
} from "../../../model/state/index.ts";
import {
  describeObject,
  objectKey,
  recordsOf,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import type { ChangedDefault, PreviousCluster } from "./changed-default.ts";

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

/** A route of any object may make a port private, so this tries the upgrade on a copy of them all. */
async function listOwnersOfPrivatePorts(cluster: PreviousCluster): Promise<readonly string[]> {
  const command = { kind: "raise_rules", rules: maxClusterVersion } as const;
  const { state } = raiseClusterVersion(await readState(cluster), command);
  const specs = [...state.services.values()].map(({ spec }) => spec);
  const frontends = [...recordsOf(state, "frontend").values()];
  return [
    ...specs.filter((spec) => spec.keepsPortsOpen && !isInternal(spec)).map(serviceKeyOf),
    ...frontends.filter(({ record }) => record.keepsPortsOpen).map(describeObject),
  ];
}

export async function readState({ specs, client, signal }: PreviousCluster): Promise<ClusterState> {
  const saved = await client.call("backupObjects", { body: {}, signal });
  const { records } = await client.call("backupAutomations", { body: {}, signal });
  const objects = new Map<string, StoredObject>();
  for (const { object, record, createdAtMs } of saved.objects)
    objects.set(objectKey(object), {
      ...object,
      ...(record && { record }),
      createdAtMs,
      version: 1,
    });
  const routeClass = records
    .filter((record) => record.kind === "routeClass")
    .map(({ kind, name, spec }) => ({ kind, name, spec, generation: 1, version: 1 }));
  return {
    ...emptyClusterState,
    rules: maxClusterVersion - 1,
    services: new Map(specs.map((spec) => [serviceKeyOf(spec), toService(spec)])),
    objects,
    automations: { routeClass },
  };
}

function toService(spec: ServiceSpec): Service {
  const templates = new Map([[1, spec.template]]);
  return {
    spec,
    templates,
    revision: 1,
    version: 1,
    createdAtMs: 0,
    updatedAtMs: 0,
    rollout: "normal",
  };
}
