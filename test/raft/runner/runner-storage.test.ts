import t from "tap";
import type { MemoryLogStorage } from "../../../src/raft/index.ts";
import { encodeLeaderRpc } from "../../../src/raft/proposal.ts";
import { AppliedProposals } from "../../../src/raft/runner/applied-proposals.ts";
import type { RaftStateMachine } from "../../../src/raft/transport.ts";
import {
  b,
  c,
  configurationEntry,
  entry,
  makeConfiguration,
  noAbort,
  storageWith,
  trackOutcome,
} from "../builders.ts";
import { toBytes } from "../runners.ts";
import { startLeader, startScriptedRunner } from "../scripted-runner.ts";

/** Tests the runner's writes, its snapshots, and its behaviour on a slow disk. */

/** Blocks saves until the returned gate resolves, and fails them if it rejects. */
function holdSaves(storage: MemoryLogStorage): PromiseWithResolvers<void> {
  const gate = Promise.withResolvers<void>();
  storage.save = async (batch) => {
    await gate.promise;
    storage.saveNow(batch);
  };
  return gate;
}

t.test("the commit index is written with the next tick, or at once on request", async (t) => {
  const { runner, propose, storage, clock } = await startScriptedRunner(t, "a");
  const saved = () => storage.hardState().commitIndex;
  t.strictSame([await propose("x")(), saved()], [3, 2]);
  await clock.advance(100);
  t.strictSame([saved(), await propose("y")()], [3, 4]);
  await runner.saveApplied();
  t.equal(saved(), 4);
});

t.test(
  "while a write hangs, a leader attempts a transfer every five election timeouts",
  async (t) => {
    const timing = { tickMs: 100, heartbeatTicks: 1, electionTicks: 10 };
    const { propose, storage, clock, logged, status, take } = await startLeader(t, { timing });
    const gate = holdSaves(storage);
    propose("x");
    for (const [ms, tries] of [
      [5_000, 0],
      [100, 1],
      [5_000, 0],
      [100, 1],
    ] as const) {
      await clock.advance(ms);
      t.equal(take("timeout_now").length, tries);
    }
    gate.resolve();
    await clock.advance(6_000);
    t.strictSame(logged("is hanging"), [{ target: b }, { target: b }]);
    t.strictSame(
      [status().slowWriteMs, logged("write latency")],
      [10_200, [{ tookMs: 10_200, electionMs: 1_000 }]],
    );
  },
);

t.test("a sole voter attempts no transfer and stops when its write fails", async (t) => {
  const { propose, storage, clock, logged, fatal } = await startScriptedRunner(t, "a");
  const gate = holdSaves(storage);
  propose("x");
  await clock.advance(6_000);
  gate.reject(new Error("disk on fire"));
  await clock.advance(0);
  t.strictSame([logged("is hanging"), fatal], [[], ["disk on fire"]]);
});

t.test("stopping waits for the write in flight and ignores its outcome", async (t) => {
  for (const end of ["resolve", "reject"] as const) {
    const { runner, storage, receive, take, fatal } = await startScriptedRunner(t, "abc");
    const gate = holdSaves(storage);
    await receive({ kind: "timeout_now", term: 1 });
    const stopped = trackOutcome(runner[Symbol.asyncDispose]());
    t.equal(await stopped(), "waiting");
    gate[end]();
    t.strictSame([await stopped(), take("vote_request"), fatal], [undefined, [], []]);
  }
});

t.test(
  "a snapshot is taken at the entry or byte threshold, and some entries are retained",
  async (t) => {
    // Each of these proposals counts 35 bytes.
    for (const limit of [
      { everyEntries: 3, everyBytes: 1e9 },
      { everyEntries: 1e9, everyBytes: 105 },
    ]) {
      const { propose, storage } = await startScriptedRunner(t, "a", {
        snapshots: { ...limit, retainedEntries: 4 },
      });
      const seen: string[] = [];
      for (const text of "uvwx") {
        await propose(text)();
        seen.push(`at ${storage.snapshotMeta()?.index}, from ${storage.firstIndex()}`);
      }
      t.strictSame(seen, ["at 3, from 1", "at 3, from 1", "at 3, from 1", "at 6, from 3"]);
      t.strictSame(storage.snapshotMeta(), {
        index: 6,
        term: 2,
        configuration: makeConfiguration("a"),
      });
      t.strictSame((await startScriptedRunner(t, "", { memory: storage })).stateMachine.texts, [
        ..."uvwx",
      ]);
    }
  },
);

t.test("a state machine gets a snapshot when it asks for one", async (t) => {
  const { propose, storage, stateMachine } = await startScriptedRunner(t, "a");
  await propose("u")();
  t.equal(storage.snapshotMeta(), undefined);
  const wantsSnapshot = () => stateMachine.texts.at(-1) === "v" && !storage.snapshotMeta();
  Object.defineProperty(stateMachine, "wantsSnapshot", { get: wantsSnapshot });
  await propose("v")();
  t.equal(storage.snapshotMeta()?.index, 4);
});

t.test("proposals commit between the steps of a snapshot, and are replayed after it", async (t) => {
  const snapshots = { everyEntries: 3, everyBytes: 1e9, retainedEntries: 4 };
  const { runner, storage, stateMachine, clock } = await startScriptedRunner(t, "a", { snapshots });
  const stepped: RaftStateMachine = stateMachine;
  stepped.snapshotInSteps = function* () {
    const bytes = stateMachine.snapshot();
    for (let step = 0; step < 1_000; step += 1) yield;
    t.strictSame(stateMachine.texts, ["u", "v"]);
    return [bytes];
  };
  for (const id of "uv") await runner.propose(toBytes(id), { ...noAbort, id });
  await clock.advance(100);
  t.equal(storage.snapshotMeta()?.index, 3);
  const restarted = await startScriptedRunner(t, "", { memory: storage });
  t.strictSame(restarted.stateMachine.texts, ["u", "v"]);
});

t.test("by default, 8 MiB of entries trigger a snapshot", async (t) => {
  for (const [bytes, index] of [
    [2 ** 23 - 100, undefined],
    [2 ** 23, 2],
  ] as const) {
    const memory = storageWith([configurationEntry(1, "abc"), entry(2, 1, new Uint8Array(bytes))]);
    await startScriptedRunner(t, "", { memory });
    t.equal(memory.snapshotMeta()?.index, index);
  }
});

t.test("a snapshot being fetched defers only a limited number of compactions", async (t) => {
  const snapshots = {
    everyEntries: 1,
    everyBytes: 1e9,
    retainedEntries: 2,
    maxDeferredCompactions: 2,
  };
  const { propose, storage, request, clock } = await startScriptedRunner(t, "a", { snapshots });
  for (const index of [2, 6]) {
    t.equal((await request({ kind: "snapshot_chunk", index, term: 2, offset: 0 })).kind, "chunk");
    for (const [step, first] of [index, index, index, index + 3].entries()) {
      await propose(`${index} ${step}`)();
      t.equal(storage.firstIndex(), first);
    }
    await clock.advance(11_000);
  }
});

t.test("a member behind the log is offered the snapshot", async (t) => {
  const { receive, storage, take, logged } = await startLeader(t, {
    snapshots: { everyEntries: 2, everyBytes: 1e9, retainedEntries: 0 },
  });
  await receive({ kind: "heartbeat_response", term: 2, readContext: 0 }, c);
  const bytes = storage.snapshotNow()?.data.length;
  t.strictSame(take("snapshot_offer"), [
    { kind: "snapshot_offer", term: 2, meta: storage.snapshotMeta(), bytes, to: c },
  ]);
  t.strictSame(logged("offering"), [{ to: c, index: 2, bytes }]);
});

const applied = new AppliedProposals();
applied.add("x", 7);
const data = applied.encode(toBytes('["x"]'));
const meta = { index: 9, term: 1, configuration: makeConfiguration("abc") };
const offer = { kind: "snapshot_offer", term: 2, meta, bytes: data.length } as const;
const serveSnapshot = async () => encodeLeaderRpc({ kind: "chunk", data });

t.test(
  "a leader's snapshot is fetched once and resolves the proposals that it contains",
  async (t) => {
    const { peer, receive, clock, propose, stateMachine, take, logged } = await startScriptedRunner(
      t,
      "abc",
    );
    peer.onRequest(serveSnapshot);
    const [held, other] = [propose("x"), propose("y")];
    for (let times = 0; times < 2; times += 1) {
      await receive(offer);
      await clock.advance(1);
      t.strictSame(take("append_accepted"), [
        { kind: "append_accepted", term: 2, matchIndex: 9, to: b },
      ]);
    }
    t.strictSame([await held(), await other(), stateMachine.texts], [7, "waiting", ["x"]]);
    t.strictSame([logged("fetching").length, logged("restored")], [1, [{ index: 9 }]]);
  },
);

t.test(
  "a snapshot is discarded if it is from a former leader, too large, or fails the check",
  async (t) => {
    const { peer, receive, clock, stateMachine, storage, logged, fatal } =
      await startScriptedRunner(t, "abc");
    peer.onRequest(serveSnapshot);
    Object.assign(stateMachine, {
      check: () => {
        throw new Error("too new");
      },
    });
    for (const each of [offer, { ...offer, term: 1 }, { ...offer, bytes: 2 ** 40 }]) {
      await receive(each);
      await clock.advance(1);
    }
    t.strictSame([logged("fetching").length, storage.snapshotMeta(), fatal], [1, undefined, []]);
  },
);

t.test(
  "a recovery that waits for the disk fails when it is cancelled or the runner stops",
  async (t) => {
    for (const end of ["withdrawn", "stopped"]) {
      const { runner, storage } = await startScriptedRunner(t, "abc");
      holdSaves(storage);
      const caller = new AbortController();
      const outcome = trackOutcome(runner.recover({ learners: [], data: toBytes("x") }, caller));
      if (end === "stopped") void runner[Symbol.asyncDispose]();
      else caller.abort(new Error(end));
      t.equal(await outcome(), end);
    }
  },
);
