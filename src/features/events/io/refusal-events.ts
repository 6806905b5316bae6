// Emits rate-limited events for the service connections that network policy refused.

import {
  type Clock,
  type Logger,
  messageOf,
  pluralize,
  type ServiceKey,
} from "../../../lib/index.ts";
import type { PolicyRefusal } from "../../../proxy/discovery/index.ts";
import type { ProxyClient } from "../../../proxy/io/control/proxy-client.ts";
import { clusterObject, type EventDraft, serviceObject } from "../index.ts";
import type { EventRecorder } from "./event-recorder.ts";

const pollIntervalMs = 10_000;
/** The minimum interval between events for one pair of services. */
const quietMs = 60_000;
/** Further pairs share one counter, so that refusals cannot flood the journal. */
const maxPairs = 10;

/** Polls the proxy for refused connections, and records them as events. */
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
  const counter = new RefusalCounter();
  async function run(): Promise<void> {
    while (!signal.aborted) {
      try {
        await clock.sleep(pollIntervalMs, { signal, slackMs: 1_000 });
        for (const refusal of await proxy.takeRefusals({ signal })) counter.add(refusal);
        for (const draft of counter.takeDue(clock.monotonic())) events.note({ ...draft, node });
      } catch (error) {
        if (!signal.aborted)
          logger.debug({ error: messageOf(error) }, "cannot fetch refused connections");
      }
    }
  }
  void run();
  return { [Symbol.dispose]: () => stopping.abort() };
}

class RefusalCounter {
  /** The key `undefined` holds the pairs beyond `maxPairs`. */
  readonly #pairs = new Map<
    string | undefined,
    { last: PolicyRefusal; count: number; dueMs: number }
  >();

  add(last: PolicyRefusal): void {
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
      yield toEventDraft({ ...last, count }, { isOverflow: key === undefined });
    }
  }
}

const reasons: Readonly<Record<PolicyRefusal["why"], string>> = {
  no_common_network: "they share no network. To allow them, add both to one network",
  not_allowed:
    "the client is not in its x-network.allow. To allow them, list the client's service there",
  ingress_policy:
    "no NetworkPolicy of the destination allows them. To allow them, add an ingress rule",
  egress_policy: "no NetworkPolicy of the client allows them. To allow them, add an egress rule",
  unproven:
    "the source node does not run the task that it claimed. If this continues, check that node",
};

function toEventDraft(
  { from, to, why, count }: PolicyRefusal,
  { isOverflow }: { readonly isOverflow: boolean },
): EventDraft {
  const isService = from !== "machine";
  const pair = `from ${isService ? from : "a host process"} to ${to}`;
  const summary = `Refused ${pluralize(count, "connection")}`;
  return {
    reason: "CallsRefused",
    // Attributed to the client, whose events a user reads when it fails.
    object: isOverflow ? clusterObject : serviceObject((isService ? from : to) as ServiceKey),
    message: isOverflow
      ? `${summary} between other services, most recently ${pair}. Check their networks and x-network.allow.`
      : `${summary} ${pair}: ${reasons[why]}.`,
  };
}
