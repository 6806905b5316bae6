import {
  type Clock,
  counted,
  type Logger,
  messageOf,
  type ServiceKey,
} from "../../../lib/index.ts";
import type { Refusal } from "../../../proxy/discovery/index.ts";
import type { ProxyClient } from "../../../proxy/io/control/proxy-client.ts";
import { clusterObject, type EventDraft, serviceObject } from "../index.ts";
import type { EventRecorder } from "./event-recorder.ts";

const askEveryMs = 10_000;
/** After an event, the calls of its pair are only counted for so long. */
const quietMs = 60_000;
/** Those of further pairs are counted together: refusals must not push all else out of the history. */
const maxPairs = 10;

/** Asks the proxy now and then which calls it has refused, and tells of them. */
export function watchRefusals(options: {
  readonly node: string;
  readonly proxy: Pick<ProxyClient, "takeRefusals">;
  readonly events: Pick<EventRecorder, "note">;
  readonly clock: Clock;
  readonly logger: Logger;
}): Disposable {
  const { node, proxy, events, clock, logger } = options;
  const stopping = new AbortController();
  const { signal } = stopping;
  const tally = new Tally();
  async function run(): Promise<void> {
    while (!signal.aborted) {
      try {
        await clock.sleep(askEveryMs, { signal, slackMs: 1_000 });
        for (const refusal of await proxy.takeRefusals({ signal })) tally.add(refusal);
        for (const draft of tally.takeDue(clock.monotonic())) events.note({ ...draft, node });
      } catch (error) {
        if (!signal.aborted) logger.debug({ error: messageOf(error) }, "refused calls not fetched");
      }
    }
  }
  void run();
  return { [Symbol.dispose]: () => stopping.abort() };
}

class Tally {
  /** Under `undefined`: all pairs for which there is no room. */
  readonly #pairs = new Map<string | undefined, { last: Refusal; count: number; dueMs: number }>();

  add(last: Refusal): void {
    const pair = `${last.from} ${last.to}`;
    const key = this.#pairs.has(pair) || this.#pairs.size < maxPairs ? pair : undefined;
    const { count = 0, dueMs = 0 } = this.#pairs.get(key) ?? {};
    this.#pairs.set(key, { last, count: count + last.count, dueMs });
  }

  *takeDue(nowMs: number): Iterable<EventDraft> {
    for (const [key, { last, count, dueMs }] of this.#pairs) {
      if (nowMs < dueMs) continue;
      if (count === 0) {
        this.#pairs.delete(key);
        continue;
      }
      this.#pairs.set(key, { last, count: 0, dueMs: nowMs + quietMs });
      yield eventOf({ ...last, count }, { isRest: key === undefined });
    }
  }
}

const reasons: Readonly<Record<Refusal["why"], string>> = {
  no_common_network: "they have no common network",
  not_allowed: "the caller is not in its x-network.allow",
  unproven: "the calling machine does not run the task that it named",
};

function eventOf(
  { from, to, why, count }: Refusal,
  { isRest }: { readonly isRest: boolean },
): EventDraft {
  const isService = from !== "machine";
  const pair = `from ${isService ? from : "a program of a machine"} to ${to}`;
  const calls = `Refused ${counted(count, "call")}`;
  return {
    reason: "CallsRefused",
    // Who looks for why a service fails looks at the events of that one.
    object: isRest ? clusterObject : serviceObject((isService ? from : to) as ServiceKey),
    message: isRest
      ? `${calls} between further services, the last ${pair}.`
      : `${calls} ${pair}: ${reasons[why]}.`,
  };
}
