// The protocol by which custodians get the cluster's private keys from each other.

import { z } from "zod";
import {
  type Abortable,
  CodedError,
  messageOf,
  type NodeId,
  type ReadableCell,
} from "../../lib/index.ts";
import { listKeyCustodians } from "../../model/state/keys/key-custody.ts";
import { isKeyHolder, type TrustRoot } from "../../model/state/keys/keyring.ts";
import type { RaftStatus } from "../../raft/index.ts";
import { fanOut, serveUnary, type UnaryClient, unaryProtocol } from "../../transport/index.ts";
import type { ClusterKey, HeldKey } from "../../transport/io/pki/cluster-key.ts";
import type { NodeContext } from "../context.ts";

const requestSchema = z.object({ kind: z.enum(["get", "has"]), generation: z.int() });
const responseSchema = z.object({
  hasKey: z.boolean(),
  sealed: z.custom<Uint8Array>((value) => value instanceof Uint8Array).optional(),
});
const protocol = unaryProtocol({
  id: "/skein/cluster-key/1",
  request: requestSchema,
  response: responseSchema,
  timeoutMs: 10_000,
});

type KeyRequest = z.infer<typeof requestSchema>;
type KeyResponse = z.infer<typeof responseSchema>;

export type KeyCipher = {
  readonly seal: (key: ClusterKey, recipient: NodeId) => Uint8Array;
  /** @throws unless it is the key of this root. */
  readonly open: (sealed: Uint8Array, root: TrustRoot) => ClusterKey;
};

type Options = Pick<NodeContext, "network" | "clock" | "state"> & {
  readonly status: ReadableCell<Pick<RaftStatus, "voters" | "learners">>;
  readonly keys: ReadableCell<readonly HeldKey[]>;
  readonly cipher: KeyCipher;
};

export class KeyExchange {
  readonly #options: Options;
  readonly #call: UnaryClient<KeyRequest, KeyResponse>;

  constructor(options: Options) {
    this.#options = options;
    this.#call = serveUnary(options, protocol, async (request, { from }) =>
      this.#handle(from, request),
    );
  }

  /** Asks voters and former voters at once, so a failed one causes no delay. @throws CodedError `no_quorum` */
  async fetch(root: TrustRoot, options: Abortable): Promise<HeldKey> {
    const { network, state, status, cipher } = this.#options;
    const { generation, clusterPublicKey } = root;
    const recorded = (state.get().keyHolders ?? []).filter(
      (holder) => holder.generation >= generation,
    );
    const peers = new Set([...status.get().voters, ...recorded.map(({ nodeId }) => nodeId)]);
    peers.delete(network.self);
    const requests = [...peers].map(async (peer) => {
      const response = await this.#call(peer, { kind: "get", generation }, options);
      const { sealed } = responseSchema.required().parse(response);
      return { ...cipher.open(sealed, root), generation, clusterPublicKey };
    });
    return await Promise.any(requests).catch(({ errors }: AggregateError) => {
      const summary = "No voter returned the cluster key. Check that the voters are up.";
      throw new CodedError("no_quorum", [summary, ...errors.map(messageOf)].join(" "));
    });
  }

  /** Returns the nodes that report holding every key that this node holds. */
  async findHolders(
    nodes: readonly NodeId[],
    options: Abortable & { readonly timeoutMs?: number },
  ): Promise<readonly NodeId[]> {
    const { keys, clock } = this.#options;
    const holdsAll = async (node: NodeId, call: Abortable) => {
      const requests = keys
        .get()
        .map(({ generation }) => this.#call(node, { kind: "has", generation }, call));
      return (await Promise.all(requests)).every(({ hasKey }) => hasKey);
    };
    const { results } = await fanOut(nodes, holdsAll, { ...options, clock });
    return nodes.filter((node) => results.get(node));
  }

  #handle(from: NodeId, { kind, generation }: KeyRequest): KeyResponse {
    const { keys, cipher } = this.#options;
    const key = keys.get().find((held) => held.generation === generation);
    if (kind === "has") return { hasKey: key !== undefined };
    if (!this.#mayReceive(from, generation))
      throw new CodedError(
        "not_admitted",
        "Only voters, and the second of two nodes, hold the cluster key.",
      );
    if (key === undefined)
      throw new CodedError(
        "no_cluster_key",
        "This node does not hold the cluster key. Try another voter.",
      );
    return { hasKey: true, sealed: cipher.seal(key, from) };
  }

  /**
   * A rotated key goes only to a recorded holder. However far this node lags, the removal of the
   * recipient then follows that record in the log, and the state machine knows what it exposes.
   */
  #mayReceive(node: NodeId, generation: number): boolean {
    const { state, status } = this.#options;
    if (!listKeyCustodians(state.get(), status.get()).includes(node)) return false;
    return generation === 0 || isKeyHolder(state.get(), node, generation);
  }
}
