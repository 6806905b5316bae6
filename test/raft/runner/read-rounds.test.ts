import { getEventListeners } from "node:events";
import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { ReadRequest, ReadResponse } from "../../../src/raft/message.ts";
import { maxWaitingReads, ReadRounds } from "../../../src/raft/runner/read-rounds.ts";

const a = nodeId("a");
const b = nodeId("b");
const c = nodeId("c");
const { signal } = new AbortController();
const responseTimeoutTicks = 20;

/** The reads of node `a`, on a stub core. */
class Reader {
  readonly sent: { readonly to: string; readonly message: ReadRequest | ReadResponse }[] = [];
  readonly outcomes: (number | string)[] = [];
  started = 0;
  wakes = 0;
  applied = 100;
  nowMs = 0;
  isLeader = false;
  readonly rounds = new ReadRounds({
    self: a,
    clock: { ...systemClock, monotonic: () => this.nowMs },
    timeoutMs: 5_000,
    responseTimeoutTicks,
    session: "session",
    startRound: () => (this.isLeader ? ++this.started : undefined),
    isLeader: () => this.isLeader,
    appliedIndex: () => this.applied,
    send: (to, message) => this.sent.push({ to, message }),
    wake: () => {
      this.wakes += 1;
    },
  });

  read(options = { signal }): void {
    this.rounds.read(options).then(
      (index) => this.outcomes.push(index),
      (error: { code?: string; message: string }) =>
        this.outcomes.push(error.code ?? error.message),
    );
  }

  tick(count = 1): void {
    for (let each = 0; each < count; each += 1) this.rounds.tick({ isLeaderless: false });
  }

  /** Returns the ids of the rounds sent to `to`. */
  roundsSentTo(to: string): readonly string[] {
    return this.sent.flatMap(({ to: node, message }) =>
      node === to && message.kind === "read_request" ? [message.round] : [],
    );
  }

  async settled(): Promise<readonly (number | string)[]> {
    await new Promise(setImmediate);
    return this.outcomes;
  }
}

const leading = { leader: a, term: 1 };
const following = { leader: b, term: 1 };
const response = (round: string, index: number | null): ReadResponse => ({
  kind: "read_answer",
  round,
  index,
});

t.test("reads that arrive during a round share the next one", async (t) => {
  const reader = new Reader();
  reader.isLeader = true;
  reader.read();
  reader.rounds.flush(leading);
  t.equal(reader.started, 1);
  for (let count = 0; count < 10; count += 1) reader.read();
  reader.rounds.flush(leading);
  t.equal(reader.started, 1, "the first round is still in flight");
  reader.rounds.confirm([{ context: 1, index: 7 }]);
  t.strictSame(await reader.settled(), [7], "the later reads are not confirmed by it");
  reader.rounds.flush(leading);
  t.equal(reader.started, 2);
  reader.rounds.confirm([{ context: 2, index: 9 }]);
  t.strictSame(await reader.settled(), [7, ...Array.from({ length: 10 }, () => 9)]);
});

t.test("a slow round does not block later reads", async (t) => {
  const reader = new Reader();
  reader.read();
  reader.rounds.flush(following);
  reader.read();
  reader.tick();
  reader.rounds.flush(following);
  t.strictSame(reader.roundsSentTo(b), ["session:1", "session:2"]);
  reader.rounds.handleResponse(b, response("session:2", 8));
  t.strictSame(await reader.settled(), [8]);
});

t.test("a read waits until its index is applied", async (t) => {
  const reader = new Reader();
  reader.read();
  reader.rounds.flush(following);
  reader.rounds.handleResponse(b, response("session:1", 101));
  t.strictSame(await reader.settled(), []);
  reader.applied = 101;
  reader.rounds.flush(following);
  t.strictSame(await reader.settled(), [101]);
});

t.test("only the leader's response to a round in flight counts", async (t) => {
  const reader = new Reader();
  reader.read();
  reader.rounds.flush(following);
  reader.rounds.handleResponse(c, response("session:1", 3));
  reader.rounds.handleResponse(b, response("earlier process:1", 3));
  reader.rounds.handleResponse(b, response("session:2", 3));
  reader.rounds.confirm([{ context: 1, index: 3 }]);
  t.strictSame(await reader.settled(), []);
  reader.rounds.handleResponse(b, response("session:1", 5));
  t.strictSame(await reader.settled(), [5]);
});

t.test("an unconfirmed read is sent to a new leader immediately", async (t) => {
  const reader = new Reader();
  reader.isLeader = true;
  reader.read();
  reader.rounds.flush(leading);
  reader.isLeader = false;
  reader.rounds.flush({ leader: c, term: 2 });
  t.strictSame(reader.roundsSentTo(c), ["session:2"]);
  reader.isLeader = true;
  reader.started = 0; // Contexts restart in each term.
  reader.rounds.flush({ leader: a, term: 3 });
  reader.rounds.handleResponse(c, response("session:2", 4));
  t.strictSame(await reader.settled(), [], "the former leader's response is ignored");
  reader.rounds.confirm([{ context: 1, index: 6 }]);
  t.strictSame(await reader.settled(), [6]);
});

t.test("a rejected or lost read is retried", async (t) => {
  const reader = new Reader();
  reader.read();
  reader.rounds.flush(following);
  reader.rounds.handleResponse(b, response("session:1", null));
  reader.rounds.flush(following);
  t.equal(reader.roundsSentTo(b).length, 1, "not at once");
  reader.tick(2);
  reader.rounds.flush(following);
  t.equal(reader.roundsSentTo(b).length, 2);
  reader.tick(responseTimeoutTicks + 1);
  reader.rounds.flush(following);
  t.equal(reader.roundsSentTo(b).length, 3);
});

t.test("a read fails on timeout, without a leader, and when it is cancelled", async (t) => {
  const late = new Reader();
  late.read();
  late.rounds.flush(following);
  late.nowMs = 5_000;
  late.tick();
  const leaderless = new Reader();
  leaderless.read();
  leaderless.rounds.tick({ isLeaderless: true });
  const abandoned = new Reader();
  const stop = new AbortController();
  abandoned.read({ signal: stop.signal });
  abandoned.rounds.flush(following);
  stop.abort(new Error("cancelled"));
  t.strictSame(await late.settled(), ["no_quorum"]);
  t.strictSame(await leaderless.settled(), ["no_quorum"]);
  t.strictSame(await abandoned.settled(), ["cancelled"]);
});

t.test("a forwarded read is confirmed by the leader and rejected by other nodes", async (t) => {
  const reader = new Reader();
  reader.rounds.handleRequest(c, { kind: "read_request", round: "of c:1" });
  t.strictSame(reader.sent, [{ to: c, message: response("of c:1", null) }]);
  reader.isLeader = true;
  reader.rounds.handleRequest(c, { kind: "read_request", round: "of c:2" });
  reader.rounds.flush(leading);
  // The requesting node waits for the index to be applied, not the leader.
  reader.rounds.confirm([{ context: 1, index: 1_000 }]);
  t.strictSame(reader.sent[1], { to: c, message: response("of c:2", 1_000) });
  reader.rounds.handleRequest(c, { kind: "read_request", round: "of c:3" });
  reader.rounds.flush(leading);
  reader.isLeader = false;
  reader.rounds.flush(following);
  t.strictSame(reader.sent.slice(2), [{ to: c, message: response("of c:3", null) }]);
});

t.test("reads beyond the limit are refused", async (t) => {
  const reader = new Reader();
  for (let count = 0; count <= maxWaitingReads; count += 1) reader.read();
  t.strictSame(await reader.settled(), ["overloaded"]);
  reader.rounds.failAll(new Error("closed"));
  t.equal((await reader.settled()).length, maxWaitingReads + 1);
});

t.test("at most one round starts per tick, and at most sixteen are in flight", async (t) => {
  const reader = new Reader();
  for (let tick = 1; tick <= 17; tick += 1) {
    for (let times = 0; times < 2; times += 1) {
      reader.read();
      reader.rounds.flush(following);
    }
    t.equal(reader.roundsSentTo(b).length, Math.min(tick, 16));
    reader.tick();
  }
});

t.test("a round and its read stay pending until just before their timeouts", async (t) => {
  const reader = new Reader();
  reader.read();
  reader.rounds.flush(following);
  reader.nowMs = 4_999;
  reader.tick(responseTimeoutTicks);
  reader.rounds.flush(following);
  t.strictSame(
    [reader.roundsSentTo(b), await reader.settled(), reader.rounds.isWaiting],
    [["session:1"], [], true],
  );
});

t.test("a round that the local core rejects is retried on the next tick", async (t) => {
  const reader = new Reader();
  reader.read();
  for (const leadership of [undefined, leading]) reader.rounds.flush(leadership);
  reader.isLeader = true;
  reader.rounds.flush(leading);
  t.equal(reader.started, 0);
  reader.tick();
  reader.rounds.flush(leading);
  t.strictSame([reader.started, reader.sent], [1, []]);
});

t.test("a cancelled read is never sent, whenever it was cancelled", async (t) => {
  const reader = new Reader();
  const caller = new AbortController();
  reader.read(caller);
  reader.rounds.flush(following);
  reader.read(caller);
  caller.abort(new Error("cancelled"));
  reader.read(caller);
  reader.rounds.flush({ leader: c, term: 2 });
  t.strictSame(
    [reader.roundsSentTo(c), await reader.settled()],
    [[], new Array(3).fill("cancelled")],
  );
});

t.test("a completed round wakes the waiting reads and leaks no listeners", async (t) => {
  const reader = new Reader();
  const caller = new AbortController();
  reader.read(caller);
  reader.rounds.flush(following);
  reader.read(caller);
  for (const round of ["session:1", "session:2"]) {
    reader.rounds.handleResponse(b, response(round, 5));
    t.equal(reader.wakes, 3);
    reader.rounds.flush(following);
  }
  t.strictSame(
    [await reader.settled(), reader.rounds.isWaiting, getEventListeners(caller.signal, "abort")],
    [[5, 5], false, []],
  );
});

t.test("a forwarded read gets exactly one response, even if confirmed too late", async (t) => {
  for (const [nowMs, index] of [
    [0, 7],
    [5_000, null],
  ] as const) {
    const reader = new Reader();
    reader.isLeader = true;
    reader.rounds.handleRequest(c, { kind: "read_request", round: "r" });
    reader.rounds.flush(leading);
    reader.nowMs = nowMs;
    reader.tick();
    reader.rounds.confirm([{ context: 1, index: 7 }]);
    reader.rounds.flush(leading);
    t.strictSame(reader.sent, [{ to: c, message: response("r", index) }]);
  }
});
