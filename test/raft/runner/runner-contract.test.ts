import t from "tap";
import { decodeFeed, encodeFollow } from "../../../src/raft/followers/feed-codec.ts";
import { MemoryLogStorage, type RaftStatus } from "../../../src/raft/index.ts";
import { encodeLeaderRpc, encodeProposal } from "../../../src/raft/proposal.ts";
import { isSameRaftStatus } from "../../../src/raft/runner/runner-contract.ts";
import {
  a,
  b,
  c,
  configurationEntry,
  d,
  entry,
  makeConfiguration,
  noAbort,
  nodes,
  storageWith,
  trackOutcome,
} from "../builders.ts";
import { toBytes } from "../runners.ts";
import { startLeader, startScriptedRunner } from "../scripted-runner.ts";

/** Tests the results and exact timing of one runner against scripted peers. */

const heartbeat = (term: number) =>
  ({ kind: "heartbeat", term, commitIndex: 0, readContext: 0 }) as const;
const proposal = (id: string) => encodeProposal({ id, data: toBytes(id) });
const leading: RaftStatus = {
  leader: a,
  term: 2,
  commitIndex: 2,
  appliedIndex: 2,
  voters: [a, b, c],
  votersOutgoing: [],
  learners: [],
  hasQuorum: true,
  feeder: undefined,
  isSettled: true,
  slowWriteMs: undefined,
};

t.test("statuses differ if any field differs", async (t) => {
  t.equal(isSameRaftStatus(leading, { ...leading, voters: [c, b, a] }), true);
  const other = {
    leader: b,
    term: 3,
    commitIndex: 3,
    appliedIndex: 1,
    voters: [a],
    votersOutgoing: [a],
    learners: [d],
    feeder: b,
    isSettled: false,
    slowWriteMs: 1,
  };
  for (const [key, value] of Object.entries(other))
    t.equal(isSameRaftStatus(leading, { ...leading, [key]: value }), false, key);
});

t.test(
  "an idle leader wakes only for heartbeats and does not write, log or change its status",
  async (t) => {
    const { clock, status, storage, logged, take, subscribedTo, runner } = await startLeader(t);
    await clock.advance(200);
    take("heartbeat");
    const before = status();
    const [sleeps, saves] = [
      t.capture(clock, "sleep", clock.sleep),
      t.capture(storage, "save", storage.save),
    ];
    await clock.advance(6_000);
    t.strictSame(
      [sleeps().length, take("heartbeat").length, saves().length, subscribedTo],
      [20, 40, 0, []],
    );
    t.equal(status(), before);
    t.strictSame([before, logged("")], [leading, [{ leader: a, term: 2 }]]);
    t.strictSame(
      runner.progress()?.map(({ isActive }) => isActive),
      [true, true, false],
    );
  },
);

t.test("a member wakes less often with a leader than without one", async (t) => {
  for (const [hasLeader, expected] of [
    [true, 1],
    [false, 2],
  ] as const) {
    const { clock, receive } = await startScriptedRunner(t, "abc");
    if (hasLeader) await receive(heartbeat(1));
    const sleeps = t.capture(clock, "sleep", clock.sleep);
    await clock.advance(800);
    t.equal(sleeps().length, expected);
  }
});

t.test("a cluster is bootstrapped only on request and only on empty storage", async (t) => {
  const storageFrom = (batch: Parameters<MemoryLogStorage["save"]>[0]) => {
    const memory = new MemoryLogStorage();
    memory.saveNow(batch);
    return memory;
  };
  for (const [bootstrap, memory, voters] of [
    [true, storageWith([]), [a]],
    [false, storageWith([]), []],
    [true, storageFrom({ entries: [entry(1)] }), []],
    [true, storageFrom({ entries: [], hardState: { term: 1, vote: b, commitIndex: 0 } }), []],
  ] as const)
    t.strictSame((await startScriptedRunner(t, "", { bootstrap, memory })).status().voters, voters);
});

t.test("only proposals reach the state machine, each once", async (t) => {
  const memory = storageWith([
    configurationEntry(1, "abc"),
    entry(2, 1, proposal("x")),
    entry(3),
    { ...entry(4, 1, proposal("y")), kind: "empty" },
    entry(5, 1, proposal("x")),
  ]);
  const { stateMachine, propose } = await startScriptedRunner(t, "", { memory });
  t.strictSame([await propose("x")(), stateMachine.texts], [2, ["x"]]);
});

t.test("a long backlog is applied in several turns, without waiting for a tick", async (t) => {
  const data = new Uint8Array(2 ** 20);
  const entries = Array.from({ length: 20 }, (_, at) => entry(at + 2, 1, data));
  const { runner, receive, status } = await startScriptedRunner(t, "", {
    memory: storageWith([configurationEntry(1, "abc"), ...entries], 1),
  });
  const applied: number[] = [];
  runner.status.subscribe(() => applied.push(status().appliedIndex));
  await receive({ ...heartbeat(1), commitIndex: 21 });
  t.strictSame(applied, [17, 21]);
});

t.test(
  "after four election timeouts without a leader, calls fail immediately until there is one",
  async (t) => {
    const { runner, clock, propose, receive, status } = await startScriptedRunner(t, "abc");
    const startCalls = () => [propose("x"), trackOutcome(runner.barrier(noAbort))];
    const seen = (pending: ReturnType<typeof startCalls>) =>
      Promise.all(pending.map((outcome) => outcome()));
    const early = startCalls();
    await clock.advance(3_999);
    t.strictSame([await seen(early), status().hasQuorum], [["waiting", "waiting"], false]);
    await clock.advance(1);
    t.strictSame(await seen([...early, ...startCalls()]), new Array(4).fill("no_quorum"));
    await receive(heartbeat(1));
    const late = startCalls();
    await clock.advance(2_000);
    t.strictSame(await seen(late), ["waiting", "waiting"]);
  },
);

t.test(
  "a proposal or read times out after five seconds, or three election timeouts if longer",
  async (t) => {
    for (const [electionTicks, timeoutMs, isRead] of [
      [15, 5_000, false],
      [30, 9_000, true],
    ] as const) {
      const { runner, clock, propose } = await startScriptedRunner(t, "abc", {
        timing: { tickMs: 100, heartbeatTicks: 7, electionTicks },
      });
      const outcome = isRead ? trackOutcome(runner.barrier(noAbort)) : propose("x");
      await clock.advance(timeoutMs - 1);
      t.equal(await outcome(), "waiting");
      await clock.advance(1);
      t.equal(await outcome(), "no_quorum");
    }
  },
);

t.test(
  "after two election timeouts without a leader, a member subscribes to voters, then to other nodes",
  async (t) => {
    const memory = storageWith([configurationEntry(1, "acd", "b")]);
    const timing = { tickMs: 100, heartbeatTicks: 1, electionTicks: 10 };
    const { clock, subscribedTo, receive } = await startScriptedRunner(t, "", {
      memory,
      timing,
      extraSources: () => nodes("ace"),
    });
    await clock.advance(1_999);
    t.strictSame(subscribedTo, []);
    await clock.advance(90);
    await receive(heartbeat(1));
    await clock.advance(500);
    t.strictSame(subscribedTo, nodes("cdbe"));
  },
);

t.test(
  "a log follower receives each commit and new term immediately, and heartbeats in between",
  async (t) => {
    const { peer, receive, clock } = await startScriptedRunner(t, "", {
      memory: storageWith([configurationEntry(1, "abc"), entry(2)], 1),
    });
    const stream = await peer.openStream(a, noAbort);
    await stream.send(encodeFollow({ index: 1, term: 1 }), noAbort);
    const frames = stream.frames()[Symbol.asyncIterator]();
    const next = async () => {
      const frame = decodeFeed((await frames.next()).value);
      return frame.kind === "entries" && [frame.leader?.node, frame.term, frame.commitIndex];
    };
    t.strictSame(await next(), [undefined, 1, 1]);
    for (const [term, commitIndex] of [
      [1, 1],
      [1, 2],
      [2, 2],
    ] as const) {
      await receive({ ...heartbeat(term), commitIndex });
      t.strictSame(await trackOutcome(next())(), [b, term, commitIndex]);
    }
    for (let times = 0; times < 2; times += 1) {
      await clock.advance(300);
      t.strictSame(await trackOutcome(next())(), [b, 2, 2]);
    }
  },
);

t.test("a broken connection clears the member's contact time and its leadership", async (t) => {
  const { runner, clock, receive, network, status } = await startScriptedRunner(t, "abc");
  await clock.advance(250);
  await receive(heartbeat(1));
  network.disconnect(c);
  await clock.advance(900);
  t.strictSame([runner.lastContactMs(b), status().leader], [250, b]);
  network.disconnect(b);
  await clock.advance(0);
  t.strictSame([runner.lastContactMs(b), status().leader], [undefined, undefined]);
});

t.test("an implausible term is logged once per sender", async (t) => {
  const { receive, logged } = await startScriptedRunner(t, "abc");
  const term = 2 ** 32 + 3;
  await receive(heartbeat(2));
  for (const from of [b, b, c]) await receive(heartbeat(term), from);
  await receive(heartbeat(term - 1), d);
  t.strictSame(
    logged("implausible"),
    [b, c].map((from) => ({ from, term, own: 2 })),
  );
});

t.test(
  "forwarded proposals are appended by a leader unless applied, and refused by others",
  async (t) => {
    const [leader, member] = [await startLeader(t), await startScriptedRunner(t, "abc")];
    const request = { kind: "propose" as const, proposals: [proposal("x")] };
    for (let times = 0; times < 2; times += 1)
      t.strictSame(await leader.request(request), { kind: "accepted" });
    t.strictSame(await leader.request({ kind: "position" }), {
      kind: "position",
      index: 3,
      term: 2,
    });
    t.strictSame(await member.request(request), { kind: "refused" });
    t.strictSame(
      [leader.logged("refused"), member.logged("refused")],
      [[], [{ from: b, kind: "propose" }]],
    );
  },
);

t.test("the leader serves reads, and other nodes forward them", async (t) => {
  const [leader, member] = [await startLeader(t), await startScriptedRunner(t, "abc")];
  t.equal(await trackOutcome(leader.runner.barrier(noAbort))(), 2);
  for (const [{ receive, take }, index] of [
    [leader, 2],
    [member, null],
  ] as const) {
    await receive({ kind: "read_request", round: "r" });
    t.strictSame(take("read_answer"), [{ kind: "read_answer", round: "r", index, to: b }]);
  }
  const read = trackOutcome(member.runner.barrier(noAbort));
  await member.receive(heartbeat(1));
  const [pending] = member.take("read_request");
  if (pending?.kind === "read_request")
    await member.receive({ kind: "read_answer", round: pending.round, index: 1 });
  t.equal(await read(), 1);
});

t.test("positions includes only the nodes that report one", async (t) => {
  const { runner, peer, network } = await startScriptedRunner(t, "abc");
  peer.onRequest(async () => encodeLeaderRpc({ kind: "position", index: 7, term: 3 }));
  network.transport(c).onRequest(async () => encodeLeaderRpc({ kind: "refused" }));
  t.strictSame([...(await runner.positions([b, c, d], noAbort))], [[b, { index: 7, term: 3 }]]);
});

t.test("a commit is announced after five milliseconds, or at once on request", async (t) => {
  const { runner, propose, clock, take } = await startLeader(t);
  for (const text of "xyz") {
    await propose(text)();
    take("append_request");
    await clock.advance(4);
    t.equal(take("append_request").length, 0);
    if (text === "z") runner.announce();
    else await clock.advance(1);
    t.equal(take("append_request").length, 1);
  }
});

t.test(
  "a membership change resolves when it is settled and blocks others until then",
  async (t) => {
    const { runner, autoAcking, clock, status } = await startLeader(t);
    const change = (voters: string, learners = "") =>
      trackOutcome(runner.changeConfiguration(makeConfiguration(voters, learners), noAbort));
    t.equal(await change("")(), "invalid_configuration");
    t.equal(await change("abc")(), undefined);
    autoAcking.clear();
    const outcome = change("ab", "cd");
    t.strictSame([await outcome(), await change("a")()], ["waiting", "configuration_pending"]);
    t.strictSame(status(), {
      ...leading,
      voters: [a, b],
      votersOutgoing: [a, b, c],
      learners: [d, c],
      isSettled: false,
    });
    autoAcking.add(b);
    await clock.advance(300);
    t.strictSame([await outcome(), status().commitIndex], [undefined, 4]);
  },
);

t.test(
  "a membership change fails when leadership is lost, including when the next leader reverts it",
  async (t) => {
    for (const [target, isReverted] of [
      [makeConfiguration("ab"), false],
      [makeConfiguration("ab"), true],
      [makeConfiguration("abc", "d"), true],
    ] as const) {
      const { runner, autoAcking, clock, receive } = await startLeader(t);
      autoAcking.clear();
      const change = () => trackOutcome(runner.changeConfiguration(target, noAbort));
      const outcome = change();
      if (isReverted)
        await receive({
          kind: "append_request",
          term: 3,
          previous: { index: 2, term: 2 },
          entries: [entry(3, 3)],
          commitIndex: 2,
        });
      else await clock.advance(1_100);
      t.strictSame([await outcome(), await change()()], ["leadership_lost", "not_leader"]);
    }
  },
);

t.test(
  "a transfer resolves to the new leader, or to undefined after two election timeouts",
  async (t) => {
    const { runner, clock, receive, take } = await startLeader(t);
    const transfer = () => trackOutcome(runner.transferLeadership(noAbort));
    const ignored = transfer();
    t.strictSame(take("timeout_now"), [{ kind: "timeout_now", term: 2, to: b }]);
    await clock.advance(1_999);
    t.equal(await ignored(), "waiting");
    await clock.advance(1);
    t.equal(await ignored(), undefined);
    const taken = transfer();
    await receive({
      kind: "vote_request",
      term: 3,
      lastEntry: runner.position(),
      isTransfer: true,
    });
    await receive(heartbeat(3));
    t.strictSame([await taken(), await transfer()()], [b, "not_leader"]);
    t.equal(
      await trackOutcome((await startScriptedRunner(t, "a")).runner.transferLeadership(noAbort))(),
      undefined,
    );
  },
);

t.test(
  "recovery resolves when its entry is applied, and is refused while there is a leader",
  async (t) => {
    const { runner, stateMachine, logged, status } = await startScriptedRunner(t, "abc");
    const recover = () =>
      runner
        .recover({ learners: [b], data: toBytes("x") }, noAbort)
        .then((index) => [index, [...stateMachine.texts]]);
    t.strictSame(await trackOutcome(recover())(), [3, ["x"]]);
    t.strictSame([status().term, logged("without a quorum")], [3, [{ index: 3, learners: [b] }]]);
    t.equal(await trackOutcome(recover())(), "has_quorum");
  },
);

t.test("stopping fails pending and later calls and ends all messaging", async (t) => {
  const { runner, propose, autoAcking, request, receive, take, fatal } = await startLeader(t);
  await propose("applied")();
  autoAcking.clear();
  const waiting = [
    propose("x"),
    ...[
      runner.barrier(noAbort),
      runner.changeConfiguration(makeConfiguration("ab"), noAbort),
      runner.transferLeadership(noAbort),
    ].map(trackOutcome),
  ];
  await runner[Symbol.asyncDispose]();
  const late = [
    propose("y"),
    ...[runner.barrier(noAbort), runner.saveApplied(), request({ kind: "position" })].map(
      trackOutcome,
    ),
  ];
  for (const outcome of [...waiting, ...late]) t.equal(await outcome(), "stopped");
  await receive(heartbeat(3), c);
  t.strictSame([runner.lastContactMs(c), take("heartbeat_response"), fatal], [undefined, [], []]);
});

t.test("a violated invariant stops the log and is reported once", async (t) => {
  const { propose, receive, fatal, logged } = await startScriptedRunner(t, "abc");
  const outcome = propose("x");
  for (let times = 0; times < 2; times += 1) await receive({ ...heartbeat(1), commitIndex: 9 });
  t.strictSame(
    [await outcome(), fatal.length, logged("raft stopped; fix the cause, then restart the daemon")],
    ["storage_failed", 1, [{ error: fatal[0] }]],
  );
});

t.test("a response due in the next turn is not sent after a stop", async (t) => {
  const { runner, receive, take } = await startScriptedRunner(t, "abc");
  await Promise.all([receive(heartbeat(1)), runner[Symbol.asyncDispose]()]);
  t.strictSame(take("heartbeat_response"), []);
});
