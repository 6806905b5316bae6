// What a node stores about disk generations: its own, and the last ones that peers have reported.

import { z } from "zod";
import { type NodeId, nodeId } from "../../../lib/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import {
  type DiskHistory,
  diskHistorySchema,
  emptyHistory,
  type Generation,
  generationSchema,
  withNextGeneration,
} from "./generation.ts";

const storedNodeId = z.string().transform(nodeId);

/** An identity that this disk had before a rejoin. */
const formerIdentitySchema = z.object({
  nodeId: storedNodeId,
  history: diskHistorySchema,
  isStale: z.boolean(),
});
export type FormerIdentity = z.infer<typeof formerIdentitySchema>;

export const storedGenerationsSchema = z.object({
  own: diskHistorySchema,
  peers: z.array(z.tuple([storedNodeId, generationSchema])).readonly(),
  /** The peers that have said that they stand back. */
  stalePeers: z.array(storedNodeId).readonly(),
  former: z.array(formerIdentitySchema).readonly(),
});
export type StoredGenerations = z.infer<typeof storedGenerationsSchema>;

export const noGenerations: StoredGenerations = {
  own: emptyHistory,
  peers: [],
  stalePeers: [],
  former: [],
};

export type GenerationFile = {
  load(): StoredGenerations;
  /** Resolves once the content is durable. Writes take effect in call order. */
  save(content: StoredGenerations): Promise<void>;
};

/** Changes wait in memory for the next `save`, so that a node writes once for all of its peers. */
export class GenerationStore {
  readonly #file: GenerationFile;
  readonly #peers: Map<NodeId, Generation>;
  readonly #stalePeers: Set<NodeId>;
  #own: DiskHistory;
  #former: readonly FormerIdentity[];
  #hasUnsavedChanges = false;

  constructor(file: GenerationFile) {
    const stored = file.load();
    this.#file = file;
    this.#own = stored.own;
    this.#peers = new Map(stored.peers);
    this.#stalePeers = new Set(stored.stalePeers);
    this.#former = stored.former;
  }

  /** Always durable, so that a power loss cannot take back a generation that a peer knows. */
  get own(): DiskHistory {
    return this.#own;
  }

  get stalePeers(): readonly NodeId[] {
    return [...this.#stalePeers];
  }

  get former(): readonly FormerIdentity[] {
    return this.#former;
  }

  generationOf(peer: NodeId): Generation | undefined {
    return this.#peers.get(peer);
  }

  /** Keeps the highest generation. A peer that reports one does not stand back. */
  recordPeer(peer: NodeId, generation: Generation): void {
    const knownCount = this.#peers.get(peer)?.count ?? 0;
    if (generation.count < knownCount) return;
    if (this.#stalePeers.delete(peer)) this.#hasUnsavedChanges = true;
    if (generation.count === knownCount) return;
    this.#peers.set(peer, generation);
    this.#hasUnsavedChanges = true;
  }

  markPeerStale(peer: NodeId): void {
    this.#stalePeers.add(peer);
    this.#hasUnsavedChanges = true;
  }

  /** The generation of a removed node is kept, because its host asks for it after a rejoin. */
  prune({ nodes, removedNodes }: ClusterState): void {
    for (const peer of this.#peers.keys()) {
      if (!nodes.has(peer) && !removedNodes.has(peer)) this.#peers.delete(peer);
    }
    for (const peer of this.#stalePeers) {
      if (!nodes.has(peer)) this.#stalePeers.delete(peer);
    }
  }

  findFormer(node: NodeId): FormerIdentity | undefined {
    return this.#former.find((former) => former.nodeId === node);
  }

  markFormerStale(node: NodeId): void {
    this.#former = this.#former.map((former) =>
      former.nodeId === node ? { ...former, isStale: true } : former,
    );
    this.#hasUnsavedChanges = true;
  }

  /** Begins the next generation, and saves all other changes with it. */
  async advance(run: string): Promise<void> {
    const next = withNextGeneration(this.#own, run);
    await this.#write(next);
    this.#own = next;
  }

  /** Must not overlap `advance`, whose generation it would overwrite. */
  async save(): Promise<void> {
    if (this.#hasUnsavedChanges) await this.#write(this.#own);
  }

  async #write(own: DiskHistory): Promise<void> {
    this.#hasUnsavedChanges = false;
    const peers = [...this.#peers];
    try {
      await this.#file.save({ own, peers, stalePeers: this.stalePeers, former: this.#former });
    } catch (error) {
      this.#hasUnsavedChanges = true;
      throw error;
    }
  }
}
