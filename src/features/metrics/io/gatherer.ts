// Fetches metrics from other nodes on demand, and shares the results between concurrent clients.

import { type Abortable, deadline } from "../../../lib/async.ts";
import { type Clock, type NodeId, raceAbort } from "../../../lib/index.ts";
import { Slots } from "../../../lib/slots.ts";
import { fanOut, type UnaryClient } from "../../../transport/index.ts";
import { type Present, sampledStep } from "./recorder.ts";
import { type Past, readPast, readPresent } from "./shares.ts";
import type { UsageRequest } from "./usage-protocol.ts";

/** Covers all nodes. Those that have not responded by then are reported as unreachable. */
const deadlineMs = 2_500;
/** Per node, so that a few hung nodes do not starve those queued behind them. */
const answerMs = 1_500;
const askedAtOnce = 32;
/** How long a result is reused, so that a hundred dashboards cost as much as one. */
const freshMs = { present: 2_000, past: 5_000 };
/** Beyond this many distinct requests, the oldest result is evicted early. */
const maxKept = 32;

type GathererOptions = {
  readonly ask: UnaryClient<UsageRequest, unknown>;
  readonly clock: Clock;
  /** Aborts when the daemon stops. */
  readonly signal: AbortSignal;
};

export type Gathered<Share> = {
  /** Wall-clock time of the request. */
  readonly atMs: number;
  /** Only the nodes that responded. */
  readonly shares: ReadonlyMap<NodeId, Share>;
};

export class Gatherer {
  readonly #options: GathererOptions;
  readonly #slots = new Slots(askedAtOnce);
  readonly #kept = {
    present: new Map<string, Promise<Gathered<Present>>>(),
    past: new Map<string, Promise<Gathered<Past>>>(),
  };

  constructor(options: GathererOptions) {
    this.#options = options;
  }

  present(nodes: readonly NodeId[], options: Abortable): Promise<Gathered<Present>> {
    const question = { kind: "present" } as const;
    return this.#shared(this.#kept.present, { nodes, question, read: readPresent }, options);
  }

  past(
    nodes: readonly NodeId[],
    of: { readonly object: string; readonly namespace?: string | undefined },
    options: Abortable,
  ): Promise<Gathered<Past>> {
    const question = { kind: "past", ...of } as const;
    return this.#shared(this.#kept.past, { nodes, question, read: readPast }, options);
  }

  /** A caller that aborts does not cancel the collection for the others. */
  #shared<Share>(
    kept: Map<string, Promise<Gathered<Share>>>,
    inquiry: Inquiry<Share>,
    { signal }: Abortable,
  ): Promise<Gathered<Share>> {
    // Results are not reused once the nodes have taken a new sample.
    const step = sampledStep(this.#options.clock.now());
    const key = JSON.stringify([inquiry.question, inquiry.nodes, step]);
    let gathering = kept.get(key);
    if (gathering === undefined) {
      const own = this.#gather(inquiry);
      const forget = () => kept.get(key) === own && kept.delete(key);
      const { clock, signal: ending } = this.#options;
      own
        .then(() => clock.sleep(freshMs[inquiry.question.kind], { signal: ending }))
        .then(forget, forget);
      const [oldest = key] = kept.keys();
      if (kept.size >= maxKept) kept.delete(oldest);
      kept.set(key, own);
      gathering = own;
    }
    return raceAbort(gathering, signal);
  }

  async #gather<Share>({ nodes, question, read }: Inquiry<Share>): Promise<Gathered<Share>> {
    const { ask, clock } = this.#options;
    const atMs = clock.now();
    using all = deadline(clock, { timeoutMs: deadlineMs, signal: this.#options.signal });
    const shareOf = async (node: NodeId, { signal }: Abortable) => {
      // The limit is shared by all collections, so `fanOut` cannot enforce it.
      using _slot = await this.#slots.take({ signal });
      using limit = deadline(clock, { timeoutMs: answerMs, signal });
      return read(await ask(node, question, limit));
    };
    const { results } = await fanOut(nodes, shareOf, { clock, signal: all.signal });
    return { atMs, shares: results };
  }
}

type Inquiry<Share> = {
  readonly nodes: readonly NodeId[];
  readonly question: UsageRequest;
  readonly read: (response: unknown) => Share;
};
