import t from "tap";
import type { EventView } from "../../../src/api/contract/index.ts";
import { events } from "../../../src/cli/commands/observe/events.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { findEventRemedy } from "../../../src/features/events/reasons.ts";
import { redactEvent } from "../../../src/features/events/redact-event.ts";
import { quietSession } from "../views.ts";

function eventView(reason: string): EventView {
  return {
    id: reason,
    time: "1970-01-01T00:00:01.000Z",
    type: "Warning",
    reason,
    object: "task/shop/web.1",
    objectId: null,
    namespace: "shop",
    service: "web",
    node: "n1",
    message: "private text",
    revision: 1,
    index: 1,
    isAgreed: false,
  };
}

/** Returns the command's writes in order: the text for stderr, and "stdout" for the others. */
async function run(
  reasons: readonly string[],
  output: Session["output"],
  follow = false,
): Promise<readonly string[]> {
  const view = { events: reasons.map(eventView), unreachable: [], isCut: false };
  const interrupt = new AbortController();
  const client = {
    call: async () => view,
    async *stream() {
      yield* [view, view];
      interrupt.abort();
    },
  };
  const writes: string[] = [];
  const session = quietSession(client as unknown as Session["client"], {
    output,
    signal: interrupt.signal,
    print: () => void writes.push("stdout"),
    note: (text) => void writes.push(text),
  });
  await events(session, [], { follow });
  return writes;
}

const remedyLine = (reason: string) => `${reason}: ${findEventRemedy(reason)}\n`;

t.test("events prints one remedy per reason after the table", async (t) => {
  const reasons = [
    "Restarted",
    "StartFailed",
    "Failed",
    "Unhealthy",
    "HookFailed",
    "Pending",
    "BackingOff",
    "RunFailed",
    "RolledBack",
    "RolloutPaused",
  ];
  t.strictSame(await run([...reasons, ...reasons], "table"), [
    "stdout",
    ...reasons.map(remedyLine),
  ]);
});

t.test("events prints no remedy for other reasons, or with JSON output", async (t) => {
  t.strictSame(await run(["Started", "QuorumLost", "OfALaterVersion"], "table"), ["stdout"]);
  t.strictSame(await run(["Restarted"], "json"), ["stdout"]);
});

t.test("events --follow does not repeat a remedy in later batches", async (t) => {
  t.strictSame(await run(["Failed"], "table", true), ["stdout", remedyLine("Failed"), "stdout"]);
});

t.test("an event that is redacted to its description includes the remedy", async (t) => {
  t.equal(
    redactEvent(eventView("Unhealthy"), "viewer").message,
    `A task failed its health check. ${findEventRemedy("Unhealthy")}`,
  );
});
