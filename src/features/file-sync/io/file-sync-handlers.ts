// API handlers that list a namespace's synced mounts and preview a sync.

import type { FileSyncView } from "../../../api/contract/index.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { checkOwnership } from "../../../api/server/rbac/admission.ts";
import { namespaceDeployer, unfiltered } from "../../../api/server/rbac/checks.ts";
import { messageOf, type NodeId } from "../../../lib/index.ts";
import { mountsOf } from "../../../model/spec/index.ts";
import {
  type ClusterState,
  locationNodeName,
  perNodeSlot,
  storageOf,
  templateOf,
  volumeLocationNodes,
} from "../../../model/state/index.ts";
import { pathAliases } from "../../../model/state/volumes/path-aliases.ts";
import type { NodeContext } from "../../../node/context.ts";
import { fanOut } from "../../../transport/index.ts";
import type { CheckOnNode } from "./check-rpc.ts";

type Deps = Pick<NodeContext, "state" | "clock"> & {
  readonly liveNodes: () => readonly NodeId[];
  readonly checkOn: CheckOnNode;
};

export const fileSyncHandlers: Handlers<"fileSync", Deps> = {
  listDeliveries: {
    permission: {
      ...namespaceDeployer,
      filter: (view, scope) => ({
        ...view,
        volumes: view.volumes.filter(({ name }) => scope.mayUse({ kind: "volume", name })),
      }),
    },
    handle: async ({ params }, { state }) => buildFileSyncView(state.get(), params.namespace),
  },
  checkDelivery: {
    permission: {
      role: "deploy",
      authorize: ({ body }, scope) => checkOwnership(scope, { kind: "volume", name: body.volume }),
      filter: unfiltered,
    },
    audit: ({ body }) =>
      body.overwrite && auditEntry("overwrite", { kind: "volume", name: body.volume }),
    handle: async ({ body, signal }, { state, clock, checkOn, liveNodes }) => {
      const holders = findVolumeNodes(state.get(), body.volume);
      const { results, failures } = await fanOut(
        // The volume of a removed service may be on any node.
        holders.size > 0 ? holders : liveNodes(),
        (node, options) => checkOn(node, body, options),
        { clock, signal },
      );
      return {
        answers: [...results].map(([id, found]) => ({ node: nameOf(state.get(), id), ...found })),
        silent: [...failures]
          .filter(([id]) => holders.has(id))
          .map(([id, error]) => ({ node: nameOf(state.get(), id), reason: messageOf(error) })),
      };
    },
  },
};

function buildFileSyncView(state: ClusterState, namespace: string): FileSyncView {
  const specs = [...state.services.values()].filter(({ spec }) => spec.namespace === namespace);
  const mounts = specs.flatMap(({ spec }) =>
    mountsOf(spec.template).flatMap((mount) =>
      mount.delivery ? { service: spec.name, mount } : [],
    ),
  );
  const volumes = [...storageOf(state)]
    .filter(([name, { kind }]) => kind !== "image" && name.startsWith(`${namespace}_`))
    .map(([name, { locations }]) => {
      const pinned = locations.filter(({ slot }) => slot !== perNodeSlot);
      return {
        name,
        nodes: [...new Set(pinned.map((each) => locationNodeName(state, each)))].sort(),
      };
    })
    .filter(({ nodes }) => nodes.length > 0);
  const inPlace = pathAliases(state, namespace).map(({ source }) => source);
  return { mounts, volumes, ...(inPlace.length > 0 && { inPlace }) };
}

/** Returns the nodes that hold the volume, excluding any that it was copied away from. */
function findVolumeNodes(state: ClusterState, volume: string): ReadonlySet<NodeId> {
  const holders = new Set(volumeLocationNodes(state, volume));
  for (const task of state.tasks.values()) {
    const template = task.desired === "running" ? templateOf(state, task) : undefined;
    if (template && mountsOf(template).some(({ source }) => source === volume))
      holders.add(task.nodeId);
  }
  return holders;
}

function nameOf({ nodes }: ClusterState, id: NodeId): string {
  return nodes.get(id)?.name ?? id;
}
