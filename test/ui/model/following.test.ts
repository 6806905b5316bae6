import t, { type Test } from "tap";
import {
  ApiError,
  type LogEntry,
  type MetricsView,
  type WatchDocument,
} from "../../../src/api/contract/index.ts";
import {
  describeConnection,
  followLogs,
  LogBuffer,
  type OpenLogStream,
  pollMetrics,
  summarizeHealth,
  WatchClient,
} from "../../../src/ui/model/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { ago, attention, cluster, document, logged, now, Pipe, put, service } from "./rows.ts";

function lasting(t: Test, startMs = Date.parse(now)) {
  const over = new AbortController();
  t.teardown(() => over.abort());
  return { clock: new VirtualClock(startMs), signal: over.signal };
}

function watching(t: Test, startMs?: number) {
  const { clock, signal } = lasting(t, startMs);
  const opened: { after: string | undefined; atMs: number; signal: AbortSignal }[] = [];
  const pipe = new Pipe<WatchDocument>();
  const live = new WatchClient((asked) => {
    opened.push({ ...asked, atMs: clock.monotonic() });
    return pipe.read(asked.signal);
  }, clock);
  void live.follow(signal);
  const send = async (...items: (WatchDocument | Error)[]) => {
    pipe.write(...items);
    await clock.advance(0);
  };
  return { live, clock, opened, send };
}

const textsOf = ({ all }: LogBuffer) => all.map(({ text }) => text);

t.test("the title summarizes the current health, never a stale one", async (t) => {
  const { live, send } = watching(t);
  const said = () => `${live.condition}: ${summarizeHealth(live).text}`;
  t.equal(said(), "connecting: Connecting");
  await send(document("snapshot"));
  t.equal(said(), "empty: No services yet");
  await send(document("changes", { services: put(service("web")) }));
  t.equal(said(), "live: All healthy");
  await send(document("changes", { attention: put(attention("node/a"), attention("node/b")) }));
  t.equal(said(), "live: 2 alerts");
  const quorum = { ...cluster.quorum, hasQuorum: false };
  await send(document("changes", { cluster: { ...cluster, quorum } }));
  t.equal(live.condition, "no_quorum");
  t.equal(describeConnection(live).text, "changes blocked; tasks keep running");
  await send(new Error("reset"));
  t.equal(said(), "disconnected: Disconnected");
  t.equal(live.mirror.services.all.length, 1, "the last rows are kept");
});

t.test("a broken watch resumes from its index, with exponential backoff", async (t) => {
  const { live, clock, opened, send } = watching(t);
  await send(document("snapshot", { index: "41" }), ...Array<Error>(7).fill(new Error("refused")));
  await clock.advance(24_000);
  const pauses = opened.slice(1).map(({ atMs }, index) => atMs - (opened[index]?.atMs ?? 0));
  t.strictSame(pauses, [250, 500, 1_000, 2_000, 4_000, 8_000, 8_000]);
  t.strictSame([...new Set(opened.map(({ after }) => after))], [undefined, "41"]);
  await send(document("alive"));
  t.equal(live.connection.kind, "live");
});

t.test("a watch times out without heartbeats, and not with them", async (t) => {
  const { live, clock, opened, send } = watching(t);
  await send(document("snapshot"));
  for (let sign = 0; sign < 6; sign += 1) {
    await clock.advance(10_000);
    await send(document("alive"));
  }
  await clock.advance(24_999);
  t.equal(live.connection.kind, "live");
  await clock.advance(1);
  t.match(live.connection, { kind: "disconnected", reason: "No heartbeat for 25 seconds." });
  t.ok(opened[0]?.signal.aborted);
});

t.test("ages use the cluster's clock", async (t) => {
  const { live, send } = watching(t, Date.parse(ago(3_600)));
  await send(document("snapshot"));
  t.equal(live.now(), Date.parse(now));
});

t.test("a failed poll clears the metrics", async (t) => {
  const { clock, signal } = lasting(t);
  const view: unknown = { time: now, rows: [{ object: "node/n1", cpuMillis: 5 }], unreachable: [] };
  const told: unknown[] = [];
  void pollMetrics(
    async () => (told.length === 1 ? Promise.reject(new Error("no")) : (view as MetricsView)),
    (figures) => told.push(figures.get("node/n1")?.cpuMillis),
    { clock, signal },
  );
  await clock.advance(11_000);
  t.strictSame(told, [5, undefined, 5]);
});

t.test("metrics are polled one second after each sample", async (t) => {
  const { clock, signal } = lasting(t);
  const asked: string[] = [];
  const ask = async () => {
    const time = new Date(clock.now() + 63_500).toISOString();
    asked.push(time.slice(17, 21));
    return { time, rows: [], unreachable: [] };
  };
  void pollMetrics(ask, () => undefined, { clock, signal });
  await clock.advance(30_000);
  t.strictSame(asked, ["03.5", "11.0", "21.0", "31.0"], "by the cluster's clock, not the client's");
});

t.test("logs resume after an interruption, without duplicates", async (t) => {
  const { clock, signal } = lasting(t);
  const [pipe, lines, asked] = [new Pipe<LogEntry>(), new LogBuffer(), [] as unknown[]];
  const open: OpenLogStream = ({ since }) => {
    asked.push(since);
    return pipe.read(signal);
  };
  void followLogs(open, lines, () => undefined, { clock, signal });
  pipe.write(logged("a", 1), logged("b", 2), new Error("reset"));
  pipe.write(logged("b", 2), logged("other", 2, { task: "web.2" }), logged("c", 3));
  await clock.advance(250);
  t.strictSame(asked, [undefined, ago(-2)]);
  t.strictSame(textsOf(lines), ["a", "b", "other", "c"]);
});

t.test("forbidden logs are not retried", async (t) => {
  const { clock, signal } = lasting(t);
  const [pipe, told] = [new Pipe<LogEntry>(), [] as unknown[]];
  void followLogs(
    () => pipe.read(signal),
    new LogBuffer(),
    (it) => told.push(it),
    { clock, signal },
  );
  pipe.write(new Error("reset"), new ApiError("forbidden", "Not yours."), new Error("unheard"));
  await clock.advance(60_000);
  t.strictSame(told, [
    { reason: "reset", isRefused: false },
    { reason: "Not yours.", isRefused: true },
  ]);
});

t.test("the log buffer sorts by time, strips escapes and is bounded", async (t) => {
  const lines = new LogBuffer(100);
  lines.add(logged("\x1b[1;31mlate\x1b[0m\x1b]0;title\x07\r", 2));
  lines.add(logged("x".repeat(5_000), 1));
  t.strictSame(textsOf(lines), [`${"x".repeat(4_096)} [904 more characters]`, "late"]);
  for (let second = 3; second <= 1_000; second += 1) lines.add(logged(String(second), second));
  t.ok(lines.all.length <= 100 && lines.all.length >= 90);
  t.equal(lines.all.length + lines.dropped, 1_000);
  t.equal(lines.all.at(-1)?.text, "1000");
  lines.add(logged("", 1_001, { stream: "missing" }));
  t.strictSame([...lines.missing], ["n1"]);
});
