import { type GossipSub, TopicValidatorResult } from "@chainsafe/libp2p-gossipsub";
import type { Abortable, Clock, Random } from "../../lib/index.ts";
import { maxForwardDelayMs } from "../broadcast-settings.ts";

declare module "@chainsafe/libp2p-gossipsub" {
  interface GossipSub {
    /** Documented with the `asyncValidation` option, but missing from the library's interface. */
    reportMessageValidationResult(id: string, source: string, result: TopicValidatorResult): void;
  }
}

/**
 * Forwards valid messages to the mesh. An author's peers all receive a message at once, and would
 * send it over each mesh link in both directions. They wait a random time instead, and gossipsub
 * skips the peers that have sent it meanwhile. Later hops and local delivery are not delayed.
 */
export function forwardWithJitter(
  pubsub: GossipSub,
  { clock, random, signal }: Abortable & { readonly clock: Clock; readonly random: Random },
): void {
  let waiting = 0;
  pubsub.addEventListener("gossipsub:message", ({ detail: { msg, msgId, propagationSource } }) => {
    const source = propagationSource.toString();
    const forward = () =>
      pubsub.reportMessageValidationResult(msgId, source, TopicValidatorResult.Accept);
    if (msg.type === "signed" && msg.from.equals(propagationSource)) {
      const delayMs = random.next() * maxForwardDelayMs(waiting);
      waiting += 1;
      const forwardLater = () => {
        waiting -= 1;
        forward();
      };
      clock.sleep(delayMs, { signal }).then(forwardLater, () => undefined);
    } else forward();
  });
}
