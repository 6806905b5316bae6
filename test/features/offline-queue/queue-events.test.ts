import t from "tap";
import {
  type QueuedChangeSummary,
  QueueEventWatcher,
} from "../../../src/features/offline-queue/queue-events.ts";
import { Cell, serviceKey } from "../../../src/lib/index.ts";

const queued = (number: number, refusal?: string): QueuedChangeSummary => ({
  number,
  change: "scale shop/web=5",
  services: [serviceKey("shop", "web")],
  refusal,
});

t.test("each transition of a queued change records one event", async (t) => {
  const changes = new Cell<readonly QueuedChangeSummary[]>([queued(1)]);
  const events: string[] = [];
  const note = ({ reason, message }: { readonly reason: string; readonly message: string }) =>
    events.push(`${reason}: ${message}`);
  using watcher = new QueueEventWatcher({ changes, node: () => "n1", note });
  changes.set([queued(1), queued(2)]);
  changes.set([queued(1), queued(2), queued(3)]);
  changes.set([queued(2), queued(3)]);
  changes.set([queued(2, "It has changed since."), queued(3)]);
  changes.set([queued(2, "It has changed since."), queued(3)]);
  watcher.markCancelled(2);
  changes.set([queued(3)]);
  watcher.markCancelled(3)();
  changes.set([]);
  t.strictSame(events, [
    "IntentQueued: Queued change 2 (scale shop/web=5) is waiting for a quorum. It is submitted when the quorum returns. See: skein queue ls",
    "IntentQueued: Queued change 3 (scale shop/web=5) is waiting for a quorum. It is submitted when the quorum returns. See: skein queue ls",
    "IntentAgreed: Queued change 1 (scale shop/web=5) was committed.",
    "IntentRefused: Queued change 2 (scale shop/web=5) was refused: It has changed since. See: skein queue ls",
    "IntentCancelled: Queued change 2 (scale shop/web=5) was cancelled.",
    "IntentAgreed: Queued change 3 (scale shop/web=5) was committed.",
  ]);
});
