import { hash, timingSafeEqual } from "node:crypto";
import { z } from "zod";
import type { Abortable } from "../../../lib/async.ts";
import { messageOf, type NodeId, whenCell } from "../../../lib/index.ts";
import { type Envelope, nodeName, valueKey } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { serveUnary, type UnaryClient, unaryProtocol } from "../../../transport/index.ts";
import { envelopesOf, keysNeededOn, type SealedName, SecretsError, sealedKinds } from "../index.ts";
import { closeEnvelope, openEnvelope, passKeyOn } from "./envelope.ts";
import type { GrantedKeys } from "./granted-keys.ts";

const questionSchema = z.object({
  value: z.object({ kind: z.enum(sealedKinds), name: z.string().max(400) }),
  /** Says which envelope is meant. */
  key: z.string().max(256),
  /** How far the asker's log is: the voter's may be behind. */
  index: z.number(),
  /** Asks whether this holds the same. Absent: asks for the key. */
  other: z.object({ key: z.string().max(256), box: z.string() }).optional(),
});

/** Returns the key sealed for the caller or, given `other`, whether the values are equal. */
export const valueKeyProtocol = unaryProtocol({
  id: "/skein/value-key/1",
  request: questionSchema,
  response: z.union([z.string(), z.boolean()]),
  timeoutMs: 5_000,
  handlerTimeoutMs: 5_000,
});

type Question = z.infer<typeof questionSchema>;

type KeyDeskOptions = Pick<NodeContext, "state" | "network" | "clock"> & {
  readonly voters: () => readonly NodeId[];
  readonly grants: GrantedKeys;
  readonly ownSeed: Uint8Array;
  readonly publicKeyOf: (node: NodeId) => Uint8Array;
  readonly clusterPublicKey: Uint8Array;
  /** Where this machine holds the cluster key. */
  readonly clusterSeed: () => Uint8Array | undefined;
};

/**
 * Every member seals values, for the cluster key. Voters pass the key of one on to a machine that,
 * by their own copy of the log, has a task that needs it.
 */
export class KeyDesk {
  readonly #options: KeyDeskOptions;
  readonly #call: UnaryClient<Question, string | boolean>;

  constructor(options: KeyDeskOptions) {
    this.#options = options;
    const { state } = options;
    this.#call = serveUnary(options, valueKeyProtocol, async (question, context) => {
      await whenCell(state, ({ index }) => index >= question.index, context);
      return this.#answer(context.from, question);
    });
  }

  seal(value: SealedName, plain: Uint8Array): Envelope {
    return closeEnvelope(value, plain, this.#options.clusterPublicKey);
  }

  async open(
    value: SealedName,
    { key, box }: Envelope,
    wanted: Abortable & { readonly isSavedLater?: boolean },
  ): Promise<Uint8Array> {
    const { grants, ownSeed, state } = this.#options;
    const { index } = state.get();
    const known = grants.get(key);
    const own = known ?? z.string().parse(await this.#ask({ value, key, index }, wanted));
    const plain = openEnvelope(value, { key: own, box }, ownSeed);
    // A voter keeps it too: it may have lost its vote when it needs it next.
    if (known === undefined) grants.add(key, { key: own, index }, wanted);
    return plain;
  }

  /** Whether it opens without a voter. */
  isGranted({ key }: Envelope): boolean {
    return this.#options.grants.get(key) !== undefined;
  }

  /** After many were opened with `isSavedLater`. */
  saveGrants(): void {
    this.#options.grants.save();
  }

  /** For the leader's own work: nothing is kept that would open it without the cluster key. */
  openAsVoter(value: SealedName, envelope: Envelope): Buffer {
    return openEnvelope(value, envelope, this.#clusterSeed());
  }

  /** Whether an envelope holds these bytes. Nothing in the log lets anybody try that by himself. */
  async holds(
    value: SealedName,
    { envelope, plain }: { readonly envelope: Envelope; readonly plain: Uint8Array },
    wanted: Abortable,
  ): Promise<boolean> {
    const { grants, state } = this.#options;
    const { key } = envelope;
    if (grants.get(key)) return areSame(await this.open(value, envelope, wanted), plain);
    const question = { value, key, index: state.get().index, other: this.seal(value, plain) };
    return z.boolean().parse(await this.#ask(question, wanted));
  }

  /** For a backup. No voter does it for another machine, which could name a key of its own. */
  sealFor(publicKey: Uint8Array, value: SealedName, { key, box }: Envelope): Envelope {
    return { key: passKeyOn(value, key, { seed: this.#clusterSeed(), publicKey }), box };
  }

  #clusterSeed(): Uint8Array {
    const { clusterSeed, voters, state, network } = this.#options;
    const seed = clusterSeed();
    if (seed !== undefined) return seed;
    const others = voters().filter((node) => node !== network.self);
    const names = others.map((node) => nodeName(state.get(), node)).join(", ");
    const remedy = names === "" ? "See: skein status" : `Ask a voter: ${names}.`;
    throw new SecretsError("forbidden", `This machine has no key to all secrets. ${remedy}`);
  }

  #answer(from: NodeId, { value, key, other }: Question): string | boolean {
    const { network, publicKeyOf } = this.#options;
    const state = this.#options.state.get();
    const seed = this.#clusterSeed();
    const envelope = envelopesOf(state, value).find((each) => each.key === key);
    if (envelope === undefined) {
      throw new SecretsError("not_found", `That version of ${valueKey(value)} is not kept.`);
    }
    if (other !== undefined) {
      return areSame(openEnvelope(value, envelope, seed), openEnvelope(value, other, seed));
    }
    if (from !== network.self && !keysNeededOn(state, from).has(key)) {
      throw new SecretsError("forbidden", `No task of ${nodeName(state, from)} uses it.`);
    }
    return passKeyOn(value, key, { seed, publicKey: publicKeyOf(from) });
  }

  /** All voters at once: the first answer counts, and one that is gone delays nothing. */
  async #ask(question: Question, { signal }: Abortable): Promise<unknown> {
    const { network, voters, clusterSeed, state } = this.#options;
    if (clusterSeed() !== undefined) return this.#answer(network.self, question);
    const { kind, name } = question.value;
    const request = { ...question, value: { kind, name } };
    const failures: string[] = [];
    const answers = voters()
      .filter((voter) => voter !== network.self)
      .map((voter) =>
        this.#call(voter, request, { signal }).catch((error: unknown) => {
          failures.push(`${nodeName(state.get(), voter)}: ${messageOf(error)}`);
          throw error;
        }),
      );
    const answer = await Promise.any(answers).catch(() => signal.throwIfAborted());
    if (answer !== undefined) return answer;
    const what = `No voter opens the ${valueKey(question.value)} for this machine.`;
    throw new SecretsError("no_quorum", [what, ...failures.sort(), "See: skein status"].join(" "), {
      details: { isNodeSpecific: true },
    });
  }
}

function areSame(left: Uint8Array, right: Uint8Array): boolean {
  return timingSafeEqual(hash("sha256", left, "buffer"), hash("sha256", right, "buffer"));
}
