// Encrypts and decrypts secrets, and serves their data keys to the nodes that need them.

import { z } from "zod";
import type { Abortable } from "../../../lib/async.ts";
import { messageOf, type NodeId, whenCell } from "../../../lib/index.ts";
import { constantTimeEqual } from "../../../lib/io/constant-time.ts";
import { type Envelope, nodeName, storedValueKey } from "../../../model/state/index.ts";
import { isRetired, type TrustRoot } from "../../../model/state/keys/keyring.ts";
import {
  dataKeyId,
  formatSealedKey,
  parseSealedKey,
} from "../../../model/state/keys/sealed-key.ts";
import { listSealedKeys } from "../../../model/state/keys/sealed-state.ts";
import type { ObjectName } from "../../../model/state/objects/stored-object.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, type UnaryClient, unaryProtocol } from "../../../transport/index.ts";
import { findSecretObject } from "../find-envelopes.ts";
import {
  findShareableEnvelopes,
  keysNeededOn,
  type SealedName,
  SecretsError,
  sealedKinds,
} from "../index.ts";
import { openEnvelope, resealKey, sealEnvelope } from "./envelope.ts";
import type { GrantedKeys } from "./granted-keys.ts";
import type { Reader } from "./reader-access.ts";

const requestSchema = z.object({
  value: z.object({ kind: z.enum(sealedKinds), name: z.string().max(400) }),
  /** The sealed data key, which identifies the envelope. */
  key: z.string().max(256),
  /** The caller's log index. The voter waits for it, since it may be behind. */
  index: z.number(),
  /** If set, requests a comparison with this envelope instead of the key. */
  other: z.object({ key: z.string().max(256), box: z.string() }).optional(),
  /** The bearer token of the client that reads a Secret through the caller. */
  proof: z.string().max(4_096).optional(),
});

/** Returns the key sealed for the caller or, given `other`, whether the plaintexts are equal. */
export const valueKeyProtocol = unaryProtocol({
  id: "/skein/value-key/1",
  request: requestSchema,
  response: z.union([z.string(), z.boolean()]),
  timeoutMs: 5_000,
  handlerTimeoutMs: 5_000,
});

type KeyRequest = z.infer<typeof requestSchema>;

type KeyServiceOptions = Pick<NodeContext, "state" | "network" | "clock"> & {
  readonly voters: () => readonly NodeId[];
  readonly grants: GrantedKeys;
  readonly ownSeed: Uint8Array;
  readonly publicKeyOf: (node: NodeId) => Uint8Array;
  readonly activeRoot: () => Pick<TrustRoot, "generation" | "clusterPublicKey">;
  /** Returns undefined unless this node holds that generation of the cluster key. */
  readonly clusterSeed: (generation: number) => Uint8Array | undefined;
  readonly mayRead?: (reader: Reader, secret: ObjectName) => boolean;
};

/**
 * Any node can seal a secret for the cluster key. A voter reseals its data key for another node
 * only if the voter's own state shows a task there that needs it, or if that node passes on the
 * token of a client that may read it.
 */
export class KeyService {
  readonly #options: KeyServiceOptions;
  readonly #call: UnaryClient<KeyRequest, string | boolean>;

  constructor(options: KeyServiceOptions) {
    this.#options = options;
    const { state } = options;
    this.#call = serveUnary(options, valueKeyProtocol, async (request, context) => {
      await whenCell(state, ({ index }) => index >= request.index, context);
      return this.#handle(context.from, request);
    });
  }

  seal(value: SealedName, plain: Uint8Array): Envelope {
    const { generation, clusterPublicKey } = this.#options.activeRoot();
    const { key, box } = sealEnvelope(value, plain, Buffer.from(clusterPublicKey, "base64url"));
    return { key: formatSealedKey(key, generation), box };
  }

  async open(
    value: SealedName,
    { key, box }: Envelope,
    options: Abortable & { readonly isSavedLater?: boolean },
  ): Promise<Uint8Array> {
    const { grants, ownSeed, state } = this.#options;
    const { index } = state.get();
    const known = grants.get(key);
    const own = known ?? z.string().parse(await this.#queryVoters({ value, key, index }, options));
    const plain = openEnvelope(value, { key: own, box }, ownSeed);
    // Voters cache the key too, since they may be demoted before they next need it.
    if (known === undefined) grants.add(key, { key: own, index }, options);
    return plain;
  }

  /** Opens a Secret for an API client. A client of the local socket has no proof to show a voter. */
  async openForClient(
    value: SealedName,
    { key, box }: Envelope,
    { proof, signal }: Abortable & { readonly proof?: string | undefined },
  ): Promise<Uint8Array> {
    const { grants, ownSeed, state } = this.#options;
    const known = grants.get(key);
    if (this.#findSeed(key) !== undefined || (known ?? proof) === undefined)
      return this.openAsVoter(value, { key, box });
    const request = { value, key, index: state.get().index, proof };
    const own = known ?? z.string().parse(await this.#queryVoters(request, { signal }));
    return openEnvelope(value, { key: own, box }, ownSeed);
  }

  /** Whether the envelope can be opened without a voter. */
  isGranted({ key }: Envelope): boolean {
    return this.#options.grants.get(key) !== undefined;
  }

  /** Whether {@link openAsVoter} can open the envelope on this node. */
  holdsKeyOf({ key }: Envelope): boolean {
    return this.#findSeed(key) !== undefined;
  }

  /** Whether a cluster key from before a rotation can open this data key, or once could. */
  opensWithEarlierKey(key: string): boolean {
    const { wasResealed, generation } = parseSealedKey(key);
    return wasResealed || generation < this.#options.activeRoot().generation;
  }

  /** Call after opening a batch with `isSavedLater`. */
  saveGrants(): void {
    this.#options.grants.save();
  }

  /**
   * Opens an envelope for the leader's own use, without caching a key that would outlast the
   * cluster key.
   */
  openAsVoter(value: SealedName, envelope: Envelope): Buffer {
    const { key, seed } = this.#requireSeed(envelope.key);
    return openEnvelope(value, { key, box: envelope.box }, seed);
  }

  /**
   * Whether an envelope holds these bytes. The state has no digest that would allow offline
   * guessing.
   */
  async matches(
    value: SealedName,
    { envelope, plain }: { readonly envelope: Envelope; readonly plain: Uint8Array },
    options: Abortable,
  ): Promise<boolean> {
    const { grants, state } = this.#options;
    const { key } = envelope;
    if (grants.get(key)) return constantTimeEqual(await this.open(value, envelope, options), plain);
    const request = { value, key, index: state.get().index, other: this.seal(value, plain) };
    return z.boolean().parse(await this.#queryVoters(request, options));
  }

  /**
   * Reseals an envelope for a backup. Not offered to other nodes, which could supply their own key.
   */
  sealFor(publicKey: Uint8Array, value: SealedName, envelope: Envelope): Envelope {
    const { key, seed } = this.#requireSeed(envelope.key);
    return { key: resealKey(value, key, { seed, publicKey }), box: envelope.box };
  }

  /** A caller may have read its envelope before a rotation. The state has the same data key resealed. */
  #toCurrentKey(key: string): string {
    const state = this.#options.state.get();
    const { generation, id } = parseSealedKey(key);
    if (!isRetired(state, generation)) return key;
    return listSealedKeys(state).find((entry) => dataKeyId(entry.key) === id)?.key ?? key;
  }

  #findSeed(sealedKey: string) {
    const key = this.#toCurrentKey(sealedKey);
    const seed = this.#options.clusterSeed(parseSealedKey(key).generation);
    return seed && { key, seed };
  }

  #requireSeed(sealedKey: string) {
    const { voters, state, network } = this.#options;
    const found = this.#findSeed(sealedKey);
    if (found !== undefined) return found;
    const others = voters().filter((node) => node !== network.self);
    const names = others.map((node) => nodeName(state.get(), node)).join(", ");
    const remedy = names === "" ? "See: skein status" : `Use a voter: ${names}.`;
    throw new SecretsError("forbidden", `This node does not have the cluster key. ${remedy}`);
  }

  #handle(from: NodeId, { value, key, other, proof }: KeyRequest): string | boolean {
    const { network, publicKeyOf, mayRead } = this.#options;
    const state = this.#options.state.get();
    const envelope = findShareableEnvelopes(state, value).find(
      (stored) => dataKeyId(stored.key) === dataKeyId(key),
    );
    if (envelope === undefined) {
      throw new SecretsError(
        "not_found",
        `That version of ${storedValueKey(value)} is no longer stored. Deploy again to use the current one.`,
      );
    }
    if (other !== undefined) {
      return constantTimeEqual(this.openAsVoter(value, envelope), this.openAsVoter(value, other));
    }
    if (proof !== undefined) {
      const secret = findSecretObject(state, value);
      if (!secret || !mayRead?.({ proof, node: from }, secret))
        throw new SecretsError(
          "forbidden",
          "The client's token may not read it. Ask an admin for another token.",
        );
    } else if (from !== network.self && !keysNeededOn(state, from).has(envelope.key)) {
      throw new SecretsError(
        "forbidden",
        `No task on ${nodeName(state, from)} uses it. A task that was just placed there retries automatically.`,
      );
    }
    return this.sealFor(publicKeyOf(from), value, envelope).key;
  }

  /**
   * Queries all voters in parallel and takes the first response, so a failed voter causes no delay.
   */
  async #queryVoters(request: KeyRequest, { signal }: Abortable): Promise<unknown> {
    const { network, voters, state } = this.#options;
    if (this.#findSeed(request.key) !== undefined) return this.#handle(network.self, request);
    const { kind, name } = request.value;
    const payload = { ...request, value: { kind, name } };
    const failures: string[] = [];
    const responses = voters()
      .filter((voter) => voter !== network.self)
      .map((voter) =>
        this.#call(voter, payload, { signal }).catch((error: unknown) => {
          failures.push(`${nodeName(state.get(), voter)}: ${messageOf(error)}`);
          throw error;
        }),
      );
    const response = await Promise.any(responses).catch(() => signal.throwIfAborted());
    if (response !== undefined) return response;
    const summary = `Cannot decrypt ${storedValueKey(request.value)} on this node: no voter returned its key.`;
    throw new SecretsError(
      "no_quorum",
      [summary, ...failures.sort(), "See: skein status"].join(" "),
      {
        details: { isNodeSpecific: true },
      },
    );
  }
}
