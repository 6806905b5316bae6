import t, { type Test } from "tap";
import {
  ApiError,
  type LogEntry,
  type MetricsView,
  type WatchDocument,
} from "../../../src/api/contract/index.ts";
import { CodedError } from "../../../src/lib/index.ts";
import {
  describeConnection,
  describeNodeState,
  describeOutage,
  followLogs,
  LogBuffer,
  type OpenLogStream,
  pollMetrics,
  summarizeHealth,
  WatchClient,
} from "../../../src/ui/model/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import {
  ago,
  alertRow,
  cluster,
  document,
  logEntry,
  node,
  now,
  Pipe,
  put,
  service,
} from "./rows.ts";

function createLifetime(t: Test, startMs = Date.parse(now)) {
  const controller = new AbortController();
  t.teardown(() => controller.abort());
  return { clock: new VirtualClock(startMs), signal: controller.signal };
}

function startClient(t: Test, startMs?: number) {
  const { clock, signal } = createLifetime(t, startMs);
  const opened: { after: string | undefined; atMs: number; signal: AbortSignal }[] = [];
  const pipe = new Pipe<WatchDocument>();
  const live = new WatchClient((requested) => {
    opened.push({ ...requested, atMs: clock.monotonic() });
    return pipe.read(requested.signal);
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
  const { live, send } = startClient(t);
  const summary = () => `${live.condition}: ${summarizeHealth(live).text}`;
  t.equal(summary(), "connecting: Connecting");
  await send(document("snapshot"));
  t.equal(summary(), "empty: No services yet");
  await send(document("changes", { services: put(service("web")) }));
  t.equal(summary(), "live: All healthy");
  await send(document("changes", { attention: put(alertRow("node/a"), alertRow("node/b")) }));
  t.equal(summary(), "live: 2 alerts");
  const quorum = { ...cluster.quorum, hasQuorum: false };
  await send(document("changes", { cluster: { ...cluster, quorum } }));
  t.equal(live.condition, "no_quorum");
  t.equal(describeConnection(live).text, "changes blocked; fenced tasks stop");
  await send(new Error("reset"));
  t.equal(summary(), "disconnected: Disconnected");
  t.equal(live.mirror.services.all.length, 1, "the last rows are kept");
});

t.test("a lost connection names its node, and offers the other ready ones", async (t) => {
  const { live, clock, send } = startClient(t);
  const nodes = [
    node("n1"),
    node("n2", { role: "follower" }),
    node("n3", { status: "failed" }),
    node("n4"),
  ];
  const states = () => nodes.map((each) => describeNodeState(each, live.mirror).text);
  await send(document("snapshot", { nodes: put(...nodes) }));
  t.equal(describeOutage(live), undefined);
  await send(new Error("reset"));
  const outage = describeOutage(live);
  t.match(outage?.text, /^No connection to n1\. Everything is as last seen at \d\d:\d\d:00\.$/);
  t.strictSame(
    outage?.alternatives.map(({ name }) => name),
    ["n4", "n2"],
  );
  t.strictSame(states(), ["no connection", "ready", "unreachable", "ready"]);
  await clock.advance(250);
  await send(document("alive"));
  t.equal(describeOutage(live), undefined);
  t.equal(states()[0], "ready");
});

t.test("a broken watch resumes from its index, with exponential backoff", async (t) => {
  const { live, clock, opened, send } = startClient(t);
  await send(document("snapshot", { index: "41" }), ...Array<Error>(7).fill(new Error("refused")));
  await clock.advance(24_000);
  const pauses = opened.slice(1).map(({ atMs }, index) => atMs - (opened[index]?.atMs ?? 0));
  t.strictSame(pauses, [250, 500, 1_000, 2_000, 4_000, 8_000, 8_000]);
  t.strictSame([...new Set(opened.map(({ after }) => after))], [undefined, "41"]);
  await send(document("alive"));
  t.equal(live.connection.kind, "live");
});

t.test("a watch whose token ends is opened again, and only a refusal of that counts", async (t) => {
  const { live, opened, send } = startClient(t);
  const ended = new CodedError("unauthorized", "The token has expired.");
  await send(document("snapshot"), ended, document("alive"), ended);
  t.equal(live.connection.kind, "live");
  t.equal(opened.length, 3);
  await send(ended);
  t.has(live.connection, { kind: "disconnected", code: "unauthorized" });
});

t.test("a watch times out without heartbeats, and not with them", async (t) => {
  const { live, clock, opened, send } = startClient(t);
  await send(document("snapshot"));
  for (let beat = 0; beat < 6; beat += 1) {
    await clock.advance(10_000);
    await send(document("alive"));
  }
  await clock.advance(24_999);
  t.equal(live.connection.kind, "live");
  await clock.advance(1);
  t.match(live.connection, {
    kind: "disconnected",
    reason: "The daemon has sent no heartbeat for 25 seconds. Reconnecting.",
  });
  t.ok(opened[0]?.signal.aborted);
});

t.test("ages use the cluster's clock", async (t) => {
  const { live, send } = startClient(t, Date.parse(ago(3_600)));
  await send(document("snapshot"));
  t.equal(live.now(), Date.parse(now));
});

t.test("a failed poll clears the metrics", async (t) => {
  const { clock, signal } = createLifetime(t);
  const view: unknown = { time: now, rows: [{ object: "node/n1", cpuMillis: 5 }], unreachable: [] };
  const received: unknown[] = [];
  void pollMetrics(
    async () => (received.length === 1 ? Promise.reject(new Error("no")) : (view as MetricsView)),
    (metrics) => received.push(metrics.get("node/n1")?.cpuMillis),
    { clock, signal },
  );
  await clock.advance(11_000);
  t.strictSame(received, [5, undefined, 5]);
});

t.test("metrics are polled one second after each sample", async (t) => {
  const { clock, signal } = createLifetime(t);
  const requested: string[] = [];
  const load = async () => {
    const time = new Date(clock.now() + 63_500).toISOString();
    requested.push(time.slice(17, 21));
    return { time, rows: [], unreachable: [] };
  };
  void pollMetrics(load, () => undefined, { clock, signal });
  await clock.advance(30_000);
  t.strictSame(
    requested,
    ["03.5", "11.0", "21.0", "31.0"],
    "by the cluster's clock, not the client's",
  );
});

t.test("logs resume after an interruption, without duplicates", async (t) => {
  const { clock, signal } = createLifetime(t);
  const [pipe, lines, requested] = [new Pipe<LogEntry>(), new LogBuffer(), [] as unknown[]];
  const open: OpenLogStream = ({ since }) => {
    requested.push(since);
    return pipe.read(signal);
  };
  void followLogs(open, lines, () => undefined, { clock, signal });
  pipe.write(logEntry("a", 1), logEntry("b", 2), new Error("reset"));
  pipe.write(logEntry("b", 2), logEntry("other", 2, { task: "web.2" }), logEntry("c", 3));
  await clock.advance(250);
  t.strictSame(requested, [undefined, ago(-2)]);
  t.strictSame(textsOf(lines), ["a", "b", "other", "c"]);
});

t.test("an interrupted search starts over", async (t) => {
  const { clock, signal } = createLifetime(t);
  const [pipe, lines] = [new Pipe<LogEntry>(), new LogBuffer()];
  const open = () => pipe.read(signal);
  void followLogs(open, lines, () => undefined, { clock, signal, filter: "x" });
  const newer = logEntry("x2", 2, { position: "2", older: { count: 5, upTo: "1" } });
  pipe.write(newer, new Error("reset"), newer, logEntry("x1", 1, { position: "1" }));
  await clock.advance(250);
  t.strictSame(textsOf(lines), ["x1", "x2"]);
  t.equal(lines.older?.count, 5);
});

t.test("the log buffer counts evicted matches as older ones", async (t) => {
  const lines = new LogBuffer(10);
  lines.add(logEntry("x", 10, { position: "10", older: { count: 7, upTo: "09" } }));
  for (let at = 11; at <= 21; at += 1) lines.add(logEntry("x", at, { position: String(at) }));
  t.strictSame(lines.older, { count: 9, upTo: "11" });
  t.equal(lines.all[0]?.position, "12");
});

t.test("forbidden logs are not retried", async (t) => {
  const { clock, signal } = createLifetime(t);
  const [pipe, received] = [new Pipe<LogEntry>(), [] as unknown[]];
  void followLogs(
    () => pipe.read(signal),
    new LogBuffer(),
    (it) => received.push(it),
    { clock, signal },
  );
  pipe.write(new Error("reset"), new ApiError("forbidden", "Not yours."), new Error("unheard"));
  await clock.advance(60_000);
  t.strictSame(received, [
    { reason: "reset", isRefused: false },
    { reason: "Not yours.", isRefused: true },
  ]);
});

t.test("the log buffer sorts by time, strips escapes and is bounded", async (t) => {
  const lines = new LogBuffer(100);
  lines.add(logEntry("\x1b[1;31mlate\x1b[0m\x1b]0;title\x07\r", 2));
  lines.add(logEntry("x".repeat(5_000), 1));
  t.strictSame(textsOf(lines), [`${"x".repeat(4_096)} [904 more characters]`, "late"]);
  for (let second = 3; second <= 1_000; second += 1) lines.add(logEntry(String(second), second));
  t.ok(lines.all.length <= 100 && lines.all.length >= 90);
  t.equal(lines.all.length + lines.dropped, 1_000);
  t.equal(lines.all.at(-1)?.text, "1000");
  lines.add(logEntry("", 1_001, { stream: "missing" }));
  t.strictSame([...lines.missing], ["n1"]);
});
