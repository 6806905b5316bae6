import t from "tap";
import type { Notice } from "../../../src/features/notifications/format.ts";
import { startNotifier } from "../../../src/features/notifications/notifier.ts";
import type { Outage } from "../../../src/features/notifications/quorum-loop.ts";
import { MessageRefusedError } from "../../../src/features/notifications/refusals.ts";
import { Cell } from "../../../src/lib/index.ts";
import type { PublicAlert } from "../../../src/model/state/automation/receiver.ts";
import { publicAlert } from "./alerts.ts";
import { createLeader } from "./leader.ts";

/** Returns what a receiver accepts in half an hour, of alerts that are due in a healthy cluster. */
async function deliver(
  alerts: readonly PublicAlert[],
  check: (notices: readonly Notice[], nowMs: number) => void,
): Promise<readonly Notice[]> {
  const leader = createLeader();
  const { clock } = leader;
  const spec = { format: "json", severity: "warning" } as const;
  const status = { outbox: alerts.map((alert) => ({ ...alert, isSent: false })) };
  await leader.submit({
    kind: "put_automation",
    record: { kind: "receiver", name: "ops", spec, status },
  });
  const accepted: Notice[] = [];
  await using _notifier = startNotifier(
    {
      ...leader,
      send: async (_, { notices }) => {
        check(notices, clock.now());
        accepted.push(...notices);
      },
    },
    new Cell<Outage | undefined>(undefined),
  );
  await clock.advance(1_800_000);
  return accepted;
}

t.test("a receiver with a size limit gets every alert, the most urgent first", async (t) => {
  const warnings = Array.from({ length: 19 }, (_, i) =>
    publicAlert(`w${i}`, { severity: "warning" }),
  );
  const accepted = await deliver([...warnings, publicAlert("web")], (notices) => {
    if (notices.length > 4) throw new MessageRefusedError("it responded with status 413");
  });
  t.equal(accepted.length, 40, "each start and end");
  t.equal(accepted[0]?.id, "web");
});

t.test("a rate-limited receiver is not sent its own failure", async (t) => {
  let nextMs = 0;
  const accepted = await deliver([publicAlert("web")], (_, nowMs) => {
    if (nowMs < nextMs) throw new Error("it responded with status 429");
    nextMs = nowMs + 180_000;
  });
  t.strictSame(
    accepted.map(({ reason }) => reason),
    ["crash_loop", "crash_loop"],
  );
});
