import type {
  CheckedDelivery,
  DeliveriesView,
  Handlers,
  Obstacles,
} from "../../../api/contract/index.ts";
import {
  type DeliveryCheck,
  deliveryCheckSchema,
  obstaclesSchema,
} from "../../../api/contract/storage/file-sync.ts";
import { messageOf, type NodeId, type ReadableCell } from "../../../lib/index.ts";
import { mountsOf } from "../../../model/spec/index.ts";
import { type ClusterState, templateOf } from "../../../model/state/index.ts";
import { PeerCodec, type PeerNetwork } from "../../../transport/index.ts";
import { type Depot, nothingUndelivered } from "./depot.ts";

const checkProtocol = "/skein/delivery-check/1";
const codec = new PeerCodec();
/** A node may have to read as much as a delivery holds. */
const checkMs = 60_000;
const maxNamedPaths = 20;

type Wanted = { readonly signal: AbortSignal };

/** What `up` asks before it submits. Without a depot this node has no volumes, and asks others. */
export function deliveryHandlers(parts: {
  readonly depot: Depot | undefined;
  readonly state: ReadableCell<ClusterState>;
  readonly network: PeerNetwork;
  readonly living: () => readonly NodeId[];
}): Pick<Handlers, "listDeliveries" | "checkDelivery"> {
  const { depot, state, network, living } = parts;
  async function checkHere(check: DeliveryCheck, wanted: Wanted): Promise<Obstacles> {
    const { conflicts, stuck } = (await depot?.check(check, wanted)) ?? nothingUndelivered;
    return { conflicts: someOf(conflicts), stuck: someOf(stuck) };
  }
  async function checkOn(node: NodeId, check: DeliveryCheck, wanted: Wanted): Promise<Obstacles> {
    const signal = AbortSignal.any([wanted.signal, AbortSignal.timeout(checkMs)]);
    if (node === network.self) return await checkHere(check, { signal });
    if (!living().includes(node)) throw new Error("It is down.");
    const body = await network.request(node, checkProtocol, codec.pack(check), { signal });
    return obstaclesSchema.parse(codec.unpack(body));
  }
  network.handle(checkProtocol, async (_, body, wanted) =>
    codec.pack(await checkHere(deliveryCheckSchema.parse(codec.unpack(body)), wanted)),
  );
  return {
    listDeliveries: async ({ params }) => deliveriesOf(state.get(), params.namespace),
    checkDelivery: async ({ body, signal }) => {
      const holders = holdersOf(state.get(), body.volume);
      const checked: CheckedDelivery = { answers: [], silent: [] };
      const ask = async (id: NodeId) => {
        const node = nameOf(state.get(), id);
        try {
          checked.answers.push({ node, ...(await checkOn(id, body, { signal })) });
        } catch (error) {
          if (holders.has(id)) checked.silent.push({ node, reason: messageOf(error) });
        }
      };
      // What a removed service has left may lie anywhere.
      await Promise.all([...(holders.size > 0 ? holders : living())].map(ask));
      return checked;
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
