import { z } from "zod";
import { imageCopySchema, imageTransferSchema } from "../../../api/contract/storage/images.ts";
import { CodedError, messageOf, type NodeId, type ReadableCell } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { fingerprintIn } from "../../../model/spec/index.ts";
import { parcelSchema } from "../../../model/spec/parcel.ts";
import type { ClusterState, Observations } from "../../../model/state/index.ts";
import { NetworkError, PeerCodec, type PeerNetwork } from "../../../transport/index.ts";

const protocol = "/skein/images/1";
const codec = new PeerCodec();

/** A request may take 30 s, an image longer: after this the answer is to ask again. */
const turnMs = 20_000;
const asksAtOnce = 16;
/** A machine that has just died must not hold up a deployment. */
const searchMs = 3_000;
/** For what only members have, as long as none has said so: its line may be full of layers. */
const longSearchMs = 20_000;

const copySchema = z.object({
  fingerprint: z.string().regex(/^[a-f0-9]{64}$/),
  platform: z.string(),
  createdAtMs: z.number(),
  /** Empty where it is certain that no registry served it. */
  digests: z.array(z.string()).readonly(),
});

/** What machines ask each other about images, by what is answered. */
const answers = {
  find: copySchema.nullable(),
  keep: z.boolean(),
  pack: parcelSchema,
  /** The bytes that it lacked. */
  take: z.number(),
  list: z.array(imageCopySchema),
  transfers: z.array(imageTransferSchema),
  unused: z.array(imageCopySchema),
  prune: z.array(imageCopySchema),
};

const questionSchema = z.object({
  kind: z.object(answers).keyof(),
  image: z.string().max(1_024).default(""),
});
const replySchema = z.object({ isDone: z.boolean(), answer: z.unknown().optional() });

type Wanted = { readonly signal: AbortSignal };
type Kind = keyof typeof answers;
type Answer<K extends Kind> = z.infer<(typeof answers)[K]>;
type Question<K extends Kind> = { readonly kind: K; readonly image?: string };
type Answerers = { readonly [K in Kind]: (image: string, wanted: Wanted) => Promise<Answer<K>> };

export type Machine = { readonly id: NodeId; readonly name: string; readonly platform: string };
export type Holder = z.infer<typeof copySchema> & { readonly machine: Machine };

type Options = {
  readonly network: PeerNetwork;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
};

/** The machines that have images, this one among them. */
export class ImagePeers {
  readonly #options: Options;
  #answerers: Answerers | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  serve(answerers: Answerers): void {
    this.#answerers = answerers;
    this.#options.network.handle(protocol, async (_from, body, { signal }) => {
      const { kind, image } = questionSchema.parse(codec.unpack(body));
      const turn = timeoutSignal(turnMs);
      try {
        const answer = await answerers[kind](image, { signal: AbortSignal.any([signal, turn]) });
        return codec.pack({ isDone: true, answer });
      } catch (error) {
        if (turn.aborted) return codec.pack({ isDone: false });
        throw error;
      }
    });
  }

  /** Those with a container engine that are not given up, by name. */
  machines(): readonly Machine[] {
    const { reports } = this.#options.observations.get();
    const found = [...this.#options.state.get().nodes.values()].flatMap(({ id, name }) => {
      const report = reports.get(id);
      if (this.#isAway(id) || report?.runtime !== "docker") return [];
      return [{ id, name, platform: `${report.platform.os}/${report.platform.arch}` }];
    });
    return found.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The names of those that are not asked, because they are down. */
  away(): readonly string[] {
    const nodes = [...this.#options.state.get().nodes.values()];
    return nodes.flatMap(({ id, name }) => (this.#isAway(id) ? name : [])).sort();
  }

  #isAway(id: NodeId): boolean {
    const status = this.#options.observations.get().members.get(id)?.status;
    return status === "failed" || status === "left";
  }

  async ask<K extends Kind>(
    { id, name }: Machine,
    question: Question<K>,
    wanted: Wanted,
  ): Promise<Answer<K>> {
    const { network } = this.#options;
    if (id === network.self && this.#answerers !== undefined) {
      return await this.#answerers[question.kind](question.image ?? "", wanted);
    }
    try {
      for (;;) {
        const reply = await network.request(id, protocol, codec.pack(question), wanted);
        const { isDone, answer } = replySchema.parse(codec.unpack(reply));
        if (isDone) return answers[question.kind].parse(answer) as Answer<K>;
      }
    } catch (cause) {
      if (!(cause instanceof NetworkError)) throw cause;
      if (cause.code !== "refused")
        throw new CodedError("unreachable", `${name} does not answer.`, { cause });
      if (cause.remoteCode !== "not_served") throw cause;
      throw new CodedError("conflict", `${name} is starting, or has to be upgraded.`, { cause });
    }
  }

  /** Some at a time; one that fails or takes too long is named. */
  async each<Result>(
    machines: readonly Machine[],
    work: (machine: Machine, wanted: Wanted) => Promise<Result>,
    { signal, withinMs }: Wanted & { readonly withinMs: number },
  ): Promise<{
    readonly results: Result[];
    readonly failures: { node: string; message: string }[];
  }> {
    const results = new Map<Machine, [Result]>();
    const failures: { node: string; message: string }[] = [];
    const queue = machines.values();
    const worker = async () => {
      for (const machine of queue) {
        if (signal.aborted) return;
        await work(machine, { signal: AbortSignal.any([signal, timeoutSignal(withinMs)]) }).then(
          (result) => results.set(machine, [result]),
          (error: unknown) => failures.push({ node: machine.name, message: messageOf(error) }),
        );
      }
    };
    await Promise.all(Array.from({ length: asksAtOnce }, worker));
    return { results: machines.flatMap((machine) => results.get(machine) ?? []), failures };
  }

  /** The other machines that have an image, the newest copy first; with why some did not say. */
  async holders(
    image: string,
    wanted: Wanted,
  ): Promise<{ readonly holders: readonly Holder[]; readonly silent: string }> {
    const others = this.machines().filter(({ id }) => id !== this.#options.network.self);
    const enough = new AbortController();
    let timer: NodeJS.Timeout | undefined;
    const find = async (machine: Machine, limited: Wanted) => {
      const copy = await this.ask(machine, { kind: "find", image }, limited);
      if (copy === null) return [];
      timer ??= setTimeout(() => enough.abort(), searchMs);
      return [{ ...copy, machine }];
    };
    const { results, failures } = await this.each(others, find, {
      signal: AbortSignal.any([wanted.signal, enough.signal]),
      withinMs: fingerprintIn(image) === undefined ? searchMs : longSearchMs,
    });
    clearTimeout(timer);
    wanted.signal.throwIfAborted();
    return {
      holders: results.flat().sort((a, b) => b.createdAtMs - a.createdAtMs),
      silent: failures
        .slice(0, 3)
        .map(({ message }) => ` ${message}`)
        .join(""),
    };
  }
}
