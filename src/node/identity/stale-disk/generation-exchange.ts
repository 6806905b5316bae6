// The peer protocol by which nodes record each other's disk generations.

import { z } from "zod";
import {
  type Abortable,
  Cell,
  type NodeId,
  nodeId,
  type ReadableCell,
} from "../../../lib/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import {
  NotServedError,
  type RpcHost,
  serveUnary,
  type UnaryClient,
  unaryProtocol,
} from "../../../transport/rpc.ts";
import { type Generation, generationSchema } from "./generation.ts";
import type { GenerationStore } from "./generation-store.ts";

const requestSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("lookup"), node: z.string().max(128) }),
  z.object({ kind: z.literal("record"), generation: generationSchema }),
  z.object({ kind: z.literal("stands_back") }),
]);
type Request = z.infer<typeof requestSchema>;

/** `known` is the node's generation that the peer held before the request. */
const responseSchema = z.object({ known: generationSchema.nullable() });
type Response = z.infer<typeof responseSchema>;

const generationProtocol = unaryProtocol({
  id: "/skein/disk-generation/1",
  request: requestSchema,
  response: responseSchema,
  // Allows for a dial on a busy host.
  timeoutMs: 10_000,
});

/** Records the generations of peers, and asks them about others. The asking node is the judge. */
export class GenerationExchange {
  readonly #store: GenerationStore;
  readonly #call: UnaryClient<Request, Response>;
  readonly #stalePeers: Cell<readonly NodeId[]>;

  constructor(host: RpcHost, store: GenerationStore) {
    this.#store = store;
    this.#stalePeers = new Cell(store.stalePeers);
    this.#call = serveUnary(host, generationProtocol, async (request, { from }) =>
      this.#serve(from, request),
    );
  }

  /** The peers that have said that they stand back. */
  get stalePeers(): ReadableCell<readonly NodeId[]> {
    return this.#stalePeers;
  }

  /** Returns the generation of `node` that `peer` has recorded. */
  async lookUp(peer: NodeId, node: NodeId, { signal }: Abortable): Promise<Generation | null> {
    try {
      return (await this.#call(peer, { kind: "lookup", node }, { signal })).known;
    } catch (error) {
      // An unsupported daemon records nothing, but must still get the log, so that it stops at the
      // raise. Cut off from Raft, it would take its peers for lost, and `recover` could evict them.
      if (error instanceof NotServedError) return null;
      throw error;
    }
  }

  /** Has `peer` record this node's generation, and returns the one that it held before. */
  async record(peer: NodeId, generation: Generation, options: Abortable) {
    return (await this.#call(peer, { kind: "record", generation }, options)).known;
  }

  async announceStandingBack(peer: NodeId, options: Abortable): Promise<void> {
    await this.#call(peer, { kind: "stands_back" }, options);
  }

  /** Forgets the nodes that the cluster has forgotten. */
  prune(state: ClusterState): void {
    this.#store.prune(state);
    this.#publishStalePeers();
  }

  #serve(from: NodeId, request: Request): Response {
    const node = request.kind === "lookup" ? nodeId(request.node) : from;
    const known = this.#store.generationOf(node) ?? null;
    if (request.kind === "record") this.#store.recordPeer(from, request.generation);
    if (request.kind === "stands_back") this.#store.markPeerStale(from);
    this.#publishStalePeers();
    return { known };
  }

  #publishStalePeers(): void {
    const { stalePeers } = this.#store;
    if (stalePeers.join() !== this.#stalePeers.get().join()) this.#stalePeers.set(stalePeers);
  }
}
