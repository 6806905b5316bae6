import type { DeliveriesView, Handlers, Obstacles } from "../../../api/contract/index.ts";
import { deliveryCheckSchema, obstaclesSchema } from "../../../api/contract/storage/file-sync.ts";
import { messageOf, type NodeId, type ReadableCell } from "../../../lib/index.ts";
import { systemClock as clock } from "../../../lib/io/system.ts";
import { mountsOf } from "../../../model/spec/index.ts";
import { type ClusterState, templateOf } from "../../../model/state/index.ts";
import { fanOut, type PeerNetwork, serveUnary, unaryProtocol } from "../../../transport/index.ts";
import { type Depot, nothingUndelivered } from "./depot.ts";

export const deliveryCheckProtocol = unaryProtocol({
  id: "/skein/delivery-check/1",
  request: deliveryCheckSchema,
  response: obstaclesSchema,
  // A node may have to read as much as a delivery holds.
  timeoutMs: 60_000,
});

const maxNamedPaths = 20;

/** What `up` asks before it submits. Without a depot this node has no volumes, and asks others. */
export function deliveryHandlers(parts: {
  readonly depot: Depot | undefined;
  readonly state: ReadableCell<ClusterState>;
  readonly network: PeerNetwork;
  readonly living: () => readonly NodeId[];
}): Pick<Handlers, "listDeliveries" | "checkDelivery"> {
  const { depot, state, network, living } = parts;
  const checkOn = serveUnary({ network, clock }, deliveryCheckProtocol, async (check, wanted) => {
    const { conflicts, stuck } = (await depot?.check(check, wanted)) ?? nothingUndelivered;
    return { conflicts: someOf(conflicts), stuck: someOf(stuck) };
  });
  return {
    listDeliveries: async ({ params }) => deliveriesOf(state.get(), params.namespace),
    checkDelivery: async ({ body, signal }) => {
      const holders = holdersOf(state.get(), body.volume);
      const { results, failures } = await fanOut(
        // What a removed service has left may lie anywhere.
        holders.size > 0 ? holders : living(),
        async (node, options) => {
          if (node !== network.self && !living().includes(node)) throw new Error("It is down.");
          return await checkOn(node, body, options);
        },
        { clock, signal },
      );
      return {
        answers: [...results].map(([id, found]) => ({ node: nameOf(state.get(), id), ...found })),
        silent: [...failures]
          .filter(([id]) => holders.has(id))
          .map(([id, error]) => ({ node: nameOf(state.get(), id), reason: messageOf(error) })),
      };
    },
  };
}

function deliveriesOf(state: ClusterState, namespace: string): DeliveriesView {
  const specs = [...state.services.values()].filter(({ spec }) => spec.namespace === namespace);
  const mounts = specs.flatMap(({ spec }) =>
    mountsOf(spec.template).flatMap((mount) =>
      mount.delivery ? { service: spec.name, mount } : [],
    ),
  );
  const volumes = [...homesByVolume(state)]
    .filter(([name]) => name.startsWith(`${namespace}_`))
    .map(([name, nodes]) => ({ name, nodes: [...nodes].map((id) => nameOf(state, id)).sort() }));
  return { mounts, volumes };
}

/** Not a node that it was copied away from. */
function holdersOf(state: ClusterState, volume: string): ReadonlySet<NodeId> {
  const holders = new Set(homesByVolume(state).get(volume));
  for (const task of state.tasks.values()) {
    const template = task.desired === "running" ? templateOf(state, task) : undefined;
    if (template && mountsOf(template).some(({ source }) => source === volume))
      holders.add(task.nodeId);
  }
  return holders;
}

function homesByVolume({ volumeHomes }: ClusterState): ReadonlyMap<string, ReadonlySet<NodeId>> {
  const homes = new Map<string, Set<NodeId>>();
  for (const [key, node] of volumeHomes)
    homes.getOrInsert(key.replace(/#\d+$/, ""), new Set()).add(node);
  return homes;
}

function nameOf({ nodes }: ClusterState, id: NodeId): string {
  return nodes.get(id)?.name ?? id;
}

function someOf(paths: readonly string[]): Obstacles["conflicts"] {
  return { first: paths.slice(0, maxNamedPaths), count: paths.length };
}
