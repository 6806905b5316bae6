import t, { type Test } from "tap";
import type { NotifierDeps } from "../../../src/features/notifications/deps.ts";
import { startHeartbeatLoop } from "../../../src/features/notifications/heartbeat-loop.ts";
import { startNotifier } from "../../../src/features/notifications/notifier.ts";
import type { Outage } from "../../../src/features/notifications/quorum-loop.ts";
import { MessageRefusedError, RefusedError } from "../../../src/features/notifications/refusals.ts";
import { writeStatus } from "../../../src/features/notifications/write-status.ts";
import { Cell } from "../../../src/lib/index.ts";
import { publicAlert } from "./alerts.ts";
import { createLeader } from "./leader.ts";

const minuteMs = 60_000;

/** A leader with one alert to send and a heartbeat. Both servers fail with `error` while it is set. */
async function start(t: Test, error: Error | undefined) {
  const leader = createLeader();
  const { clock, submit } = leader;
  const startMs = clock.monotonic();
  const server = { error };
  const attemptMinutes = { receiver: [] as number[], heartbeat: [] as number[] };
  const accepted: string[] = [];
  async function attempt(kind: keyof typeof attemptMinutes) {
    attemptMinutes[kind].push((clock.monotonic() - startMs) / minuteMs);
    if (server.error) throw server.error;
  }
  const send: NotifierDeps["send"] = async (_, { notices }) => {
    await attempt("receiver");
    accepted.push(...notices.map(({ id, endedMs }) => `${id} ${endedMs ? "resolved" : "firing"}`));
  };
  async function configure(format: "json" | "slack", intervalMs: number) {
    const receiver = {
      kind: "receiver",
      name: "ops",
      spec: { format, severity: "broken" },
    } as const;
    const heartbeat = { kind: "heartbeat", name: "cluster", spec: { intervalMs } } as const;
    for (const record of [receiver, heartbeat]) await submit({ kind: "put_automation", record });
  }
  function enqueue(id: string) {
    const entry = { ...publicAlert(id), isSent: false };
    return writeStatus(
      leader,
      "ops",
      (status) => ({ ...status, outbox: [...status.outbox, entry] }),
      new AbortController(),
    );
  }
  await configure("json", 10_000);
  await enqueue("web");
  const loops = new AsyncDisposableStack();
  t.teardown(() => loops.disposeAsync());
  loops.use(startNotifier({ ...leader, send }, new Cell<Outage | undefined>(undefined)));
  loops.use(startHeartbeatLoop(leader, () => attempt("heartbeat")));
  return { clock, server, attemptMinutes, accepted, configure, enqueue };
}

const schedules = [
  { error: new RefusedError("a refused login"), minutes: [0, 1, 4, 13, 40, 70] },
  { error: new MessageRefusedError("a refused single alert"), minutes: [0, 1, 4, 13, 40, 70] },
  { error: new RefusedError("Retry-After of 25 minutes", 25 * minuteMs), minutes: [0, 25, 50] },
  { error: new RefusedError("Retry-After of a day", 1_440 * minuteMs), minutes: [0, 60] },
];

for (const { error, minutes } of schedules) {
  t.test(`${error.message} gives attempts at minutes ${minutes.join(", ")}`, async (t) => {
    const { clock, attemptMinutes } = await start(t, error);
    await clock.advance(71 * minuteMs);
    t.strictSame(attemptMinutes, { receiver: minutes, heartbeat: minutes });
  });
}

t.test("a new alert does not shorten the wait, and is sent after it", async (t) => {
  const { clock, server, accepted, enqueue } = await start(
    t,
    new RefusedError("limit", 5 * minuteMs),
  );
  await clock.advance(minuteMs);
  server.error = undefined;
  await enqueue("db");
  await clock.advance(4 * minuteMs - 1);
  t.strictSame(accepted, []);
  await clock.advance(minuteMs);
  t.strictSame(accepted.toSorted(), ["db firing", "db resolved", "web firing", "web resolved"]);
});

t.test("changed settings are tried at once, and start with the shortest wait", async (t) => {
  const { clock, attemptMinutes, configure } = await start(t, new RefusedError("wrong password"));
  await clock.advance(5 * minuteMs);
  await configure("slack", 20_000);
  await clock.advance(2 * minuteMs);
  const minutes = [0, 1, 4, 5, 6];
  t.strictSame(attemptMinutes, { receiver: minutes, heartbeat: minutes });
});
