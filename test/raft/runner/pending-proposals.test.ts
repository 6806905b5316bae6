import { getEventListeners } from "node:events";
import t from "tap";
import { RaftError } from "../../../src/raft/index.ts";
import {
  decodeLeaderRequest,
  decodeProposal,
  encodeLeaderRpc,
} from "../../../src/raft/proposal.ts";
import {
  type Leadership,
  PendingProposals,
  type PendingProposalsOptions,
} from "../../../src/raft/runner/pending-proposals.ts";
import type { ProposeOptions } from "../../../src/raft/runner/runner-contract.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { a, b, c, noAbort, trackOutcome } from "../builders.ts";

const [leading, following] = [
  { leader: a, term: 1 },
  { leader: b, term: 1 },
];
const respondWith = (kind: "accepted" | "refused") => async () => encodeLeaderRpc({ kind });

/** A proposal of this size is too large for a message, and goes in a request. */
const requestBytes = 20_000;

/** Creates the pending proposals of node `a`. */
function start({ respond = respondWith("accepted"), isDropped = false } = {}) {
  const clock = new VirtualClock();
  const sent: string[] = [];
  const requests: AbortSignal[] = [];
  const record = (to: string, encoded: readonly Uint8Array[]) =>
    sent.push(`${to} ${encoded.map((each) => decodeProposal(each)?.id)}`);
  const options: PendingProposalsOptions = {
    self: a,
    clock,
    timeoutMs: 100,
    responseTimeoutTicks: 2,
    session: "s",
    propose: (encoded) => {
      record("own", encoded);
      return isDropped
        ? { kind: "dropped", reason: "overloaded" }
        : { kind: "appended", lastIndex: 1, term: 1 };
    },
    request: (to, body, { signal }) => {
      const request = decodeLeaderRequest(body);
      if (request.kind === "propose") record(to, request.proposals);
      requests.push(signal);
      return respond();
    },
    send: (to, encoded) => record(`message to ${to}`, encoded),
    wake: () => undefined,
  };
  const pending = new PendingProposals(options);
  return {
    ...{ pending, clock },
    abortedRequests: () => requests.map(({ aborted }) => aborted),
    tick: () => pending.tick({ isLeaderless: false }),
    propose: (overrides: Partial<ProposeOptions> = {}, bytes = requestBytes) =>
      trackOutcome(pending.propose(new Uint8Array(bytes), { ...noAbort, ...overrides })),
    flush: async (leadership: Leadership | undefined) => {
      pending.flush(leadership);
      await clock.advance(0);
      return sent.splice(0);
    },
  };
}

t.test(
  "proposals are sent together, once under each leader and term, until they are applied",
  async (t) => {
    const { pending, propose, flush, tick, abortedRequests } = start();
    const { signal } = noAbort;
    const first = propose({ signal });
    propose();
    t.strictSame(await flush(undefined), []);
    for (const [leadership, to] of [
      [following, b],
      [{ leader: b, term: 2 }, b],
      [{ leader: c, term: 2 }, c],
      [leading, "own"],
    ] as const) {
      t.strictSame(await flush(leadership), [`${to} s:1,s:2`]);
      tick();
      t.strictSame(await flush(leadership), []);
    }
    t.strictSame(await flush(undefined), []);
    for (const id of ["s:1", "another's"]) pending.markApplied(id, 7);
    t.strictSame(
      [await first(), pending.ids(), getEventListeners(signal, "abort")],
      [7, ["s:2"], []],
    );
    t.strictSame(abortedRequests(), [false, false, false], "completed requests are not aborted");
  },
);

for (const [name, script, leadership] of [
  ["the local log drops", { isDropped: true }, leading],
  ["the leader refuses", { respond: respondWith("refused") }, following],
  ["does not reach the leader", { respond: () => Promise.reject(new Error("lost")) }, following],
] as const) {
  t.test(`a proposal that ${name} is sent again with the next tick`, async (t) => {
    const { propose, flush, tick } = start(script);
    propose();
    const sent = await flush(leadership);
    t.strictSame([sent.length, await flush(leadership)], [1, []]);
    tick();
    t.strictSame(await flush(leadership), sent);
  });
}

t.test("a request is aborted on timeout, on a leader change, and when the log stops", async (t) => {
  const { pending, propose, flush, tick, abortedRequests } = start({
    respond: () => new Promise(() => undefined),
  });
  const outcome = propose();
  for (const isAborted of [false, false, false, true]) {
    await flush(following);
    t.strictSame(abortedRequests(), [isAborted]);
    tick();
  }
  for (const term of [2, 3]) await flush({ leader: c, term });
  t.strictSame(abortedRequests(), [true, true, false]);
  pending.failAll(new RaftError("stopped", "closed"));
  t.strictSame([abortedRequests(), await outcome()], [[true, true, true], "stopped"]);
});

t.test("a proposal fails at its deadline, and at once without a leader", async (t) => {
  const { pending, propose, clock, tick } = start();
  const first = propose();
  await clock.advance(1);
  const second = propose();
  await clock.advance(99);
  tick();
  t.strictSame([await first(), await second(), pending.isWaiting], ["no_quorum", "waiting", true]);
  pending.tick({ isLeaderless: true });
  t.strictSame([await second(), pending.isWaiting], ["no_quorum", false]);
});

t.test(
  "a proposal that is cancelled, has an empty id, is too large or is already pending is not sent",
  async (t) => {
    const { propose, flush } = start();
    const caller = new AbortController();
    const withdrawn = propose({ signal: caller.signal });
    caller.abort(new Error("withdrawn"));
    t.equal(await withdrawn(), "withdrawn");
    t.equal(await propose({ signal: caller.signal })(), "withdrawn");
    t.equal(await propose({ id: "" })(), "too_large");
    t.equal(await propose({}, 1_008 * 1_024 + 1)(), "too_large");
    t.equal(await propose({ id: "x" }, 1_008 * 1_024)(), "waiting");
    t.equal(await propose({ id: "x" })(), "overloaded");
    t.strictSame(await flush(leading), ["own x"]);
  },
);

t.test(
  "one request carries up to 1,016 KiB, counting 16 bytes of overhead per proposal",
  async (t) => {
    for (const [more, expected] of [
      [0, ["b x,y", "b z"]],
      [1, ["b x", "b y,z"]],
    ] as const) {
      const { propose, flush } = start();
      const half = 508 * 1_024 - 16 - 2;
      propose({ id: "x" }, half + more);
      for (const id of "yz") propose({ id }, half);
      t.strictSame(await flush(following), expected);
    }
  },
);

t.test(
  "a small proposal goes to each leader in a message, and after a loss in a request",
  async (t) => {
    const { propose, flush, tick } = start();
    propose({}, 1);
    t.strictSame(await flush({ leader: c, term: 0 }), [`message to ${c} s:1`]);
    tick();
    t.strictSame(await flush(following), [`message to ${b} s:1`]);
    for (const expected of [[], [], [`${b} s:1`], [], [], [], []]) {
      tick();
      t.strictSame(await flush(following), expected);
    }
    propose();
    t.strictSame(await flush(following), [`${b} s:2`], "a large one goes in a request");
  },
);
