import { z } from "zod";
import { CodedError, type NodeId } from "../../../lib/index.ts";
import { PeerCodec, type PeerNetwork, type PeerStream } from "../../../transport/index.ts";
import { type ClusterEvent, readEvent } from "../../events/index.ts";
import type { EventJournal } from "../../events/io/event-journal.ts";
import type { Stretch } from "../index.ts";

const protocol = "/skein/audit/1";
const codec = new PeerCodec();

/** Each may have 30 kB; a frame stays far below what a stream carries. */
const recordsPerFrame = 20;
/** Whoever asks while so many are being answered is refused, and asks again. */
const maxAnswers = 4;
const openMs = 5_000;
/** For a whole year of records. */
const answerMs = 300_000;

const index = z.int().nonnegative();
const stretches = z.array(z.object({ from: index, to: index })).max(2_048);

const frameSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("records"), records: z.array(z.unknown()).max(recordsPerFrame) }),
  /** `lacked`: what the one who answers has no records of either. */
  z.object({ kind: z.literal("end"), lacked: stretches }),
]);

type ExchangeOptions = {
  readonly network: PeerNetwork;
  readonly journal: EventJournal;
  /** How far the log is applied here. */
  readonly appliedIndex: () => number;
};

/** How a node gets the records of those parts of the log that it has leapt over. */
export class AuditExchange {
  readonly #options: ExchangeOptions;
  #answering = 0;

  constructor(options: ExchangeOptions) {
    this.#options = options;
    options.network.handleStream(protocol, (_, stream) => this.#serve(stream));
  }

  /** Hands on what a node has of them. Resolves with what that one lacks. */
  async ask(
    node: NodeId,
    missing: readonly Stretch[],
    take: (records: readonly ClusterEvent[]) => Promise<void>,
    wanted: { readonly signal: AbortSignal },
  ): Promise<readonly Stretch[]> {
    const signal = AbortSignal.any([wanted.signal, AbortSignal.timeout(answerMs)]);
    const stream = await this.#options.network.openStream(node, protocol, {
      signal: AbortSignal.any([signal, AbortSignal.timeout(openMs)]),
    });
    return await within(stream, signal, async () => {
      await stream.send(codec.pack(missing), { signal });
      for await (const bytes of stream.frames()) {
        const frame = frameSchema.parse(codec.unpack(bytes));
        if (frame.kind === "end") return frame.lacked;
        const records = frame.records.flatMap((value) => readEvent(value) ?? []);
        await take(records.filter((record) => isIn(missing, record)));
      }
      throw new CodedError("incomplete", `The answer of ${node} was not complete.`);
    });
  }

  async #serve(stream: PeerStream): Promise<void> {
    if (this.#answering >= maxAnswers) throw new Error("too many ask for the audit at once");
    this.#answering += 1;
    const signal = AbortSignal.timeout(answerMs);
    try {
      await within(stream, signal, () => this.#answer(stream, signal));
    } finally {
      this.#answering -= 1;
    }
  }

  async #answer(stream: PeerStream, signal: AbortSignal): Promise<void> {
    const { journal, appliedIndex } = this.#options;
    const first = await stream.frames()[Symbol.asyncIterator]().next();
    if (first.done === true) return;
    const missing = stretches.parse(codec.unpack(first.value));
    const ahead = { from: appliedIndex() + 1, to: Number.MAX_SAFE_INTEGER };
    const lacked = [...journal.gaps.map(({ from, to }) => ({ from, to })), ahead];
    const records: ClusterEvent[] = [];
    const send = () =>
      stream.send(codec.pack({ kind: "records", records: records.splice(0) }), { signal });
    for await (const record of journal.read(0, { signal })) {
      if (isIn(missing, record)) records.push(record);
      if (records.length === recordsPerFrame) await send();
    }
    await send();
    await stream.send(codec.pack({ kind: "end", lacked }), { signal });
  }
}

export function isIn(stretches: readonly Stretch[], { by, index: at }: ClusterEvent): boolean {
  return by === "log" && stretches.some(({ from, to }) => at >= from && at <= to);
}

async function within<Result>(
  stream: PeerStream,
  signal: AbortSignal,
  talk: () => Promise<Result>,
): Promise<Result> {
  const abort = () => stream.abort(new Error("no longer wanted"));
  signal.addEventListener("abort", abort, { once: true });
  try {
    return await talk();
  } finally {
    signal.removeEventListener("abort", abort);
    await stream.close().catch(() => undefined);
  }
}
