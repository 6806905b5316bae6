import t from "tap";
import {
  type QueuedChangeSummary,
  QueueEventWatcher,
} from "../../../src/features/offline-queue/intent-events.ts";
import { Cell, serviceKey } from "../../../src/lib/index.ts";

const intent = (number: number, refusal?: string): QueuedChangeSummary => ({
  number,
  change: "scale shop/web=5",
  services: [serviceKey("shop", "web")],
  refusal,
});

t.test("each transition of a queued change records one event", async (t) => {
  const intents = new Cell<readonly QueuedChangeSummary[]>([intent(1)]);
  const told: string[] = [];
  const note = ({ reason, message }: { readonly reason: string; readonly message: string }) =>
    told.push(`${reason}: ${message}`);
  using watch = new QueueEventWatcher({ changes: intents, node: () => "n1", note });
  intents.set([intent(1), intent(2)]);
  intents.set([intent(1), intent(2), intent(3)]);
  intents.set([intent(2), intent(3)]);
  intents.set([intent(2, "It has changed since."), intent(3)]);
  intents.set([intent(2, "It has changed since."), intent(3)]);
  watch.markCancelled(2);
  intents.set([intent(3)]);
  watch.markCancelled(3)();
  intents.set([]);
  t.strictSame(told, [
    "IntentQueued: Queued change 2 (scale shop/web=5) is waiting for a quorum.",
    "IntentQueued: Queued change 3 (scale shop/web=5) is waiting for a quorum.",
    "IntentAgreed: Queued change 1 (scale shop/web=5) was committed.",
    "IntentRefused: Queued change 2 (scale shop/web=5) was refused: It has changed since.",
    "IntentCancelled: Queued change 2 (scale shop/web=5) was cancelled.",
    "IntentAgreed: Queued change 3 (scale shop/web=5) was committed.",
  ]);
});
