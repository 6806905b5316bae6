import { mkdirSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { deriveCommittedEvents, type EventSelection } from "../../../src/features/events/index.ts";
import { ClusterEvents, type EventBatch } from "../../../src/features/events/io/cluster-events.ts";
import {
  type EventJournal,
  openEventJournal,
} from "../../../src/features/events/io/event-journal.ts";
import { Cell, type NodeId, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import type { ClusterState, MemberStatus, Observations } from "../../../src/model/state/index.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { clusterNode, clusterOf } from "../../builders.ts";
import { trustClock } from "../../trusted-clock.ts";

const everything: EventSelection = {
  sinceMs: 0,
  objects: [],
  reasons: [],
  types: [],
  limit: 1_000,
};

const observed = (name: string) =>
  ({ reason: "Unhealthy", object: { kind: "task", name }, message: "no" }) as const;

type Member = { readonly journal: EventJournal; readonly events: ClusterEvents };

/** Nodes n1, n2, … with real journals, connected in memory. */
async function cluster(t: Test, names: readonly string[]) {
  const hub = createMemoryNetwork();
  const state = new Cell<ClusterState>(clusterOf(...names));
  const observations = new Cell<Observations>({ members: new Map(), reports: new Map() });
  const directory = t.testdir();
  const members = new Map<string, Member>();
  for (const name of names) {
    const path = join(directory, name);
    mkdirSync(path);
    const self = nodeId(name);
    const journal = await openEventJournal({
      directory: path,
      self,
      clock,
      expiryClock: trustClock(clock),
      logger: silentLogger,
    });
    t.teardown(() => journal[Symbol.asyncDispose]());
    const network = hub.join(self);
    const options = { self, network, journal, state, observations, clock, logger: silentLogger };
    members.set(name, { journal, events: new ClusterEvents(options) });
  }
  const statuses = new Map<string, MemberStatus>(names.map((name) => [name, "alive"]));
  /** Publishes the current statuses and reports, as gossip would. */
  const gossip = () =>
    observations.set({
      members: new Map(
        [...statuses].map(([name, status]) => [nodeId(name), { status, sinceMs: 0 }]),
      ),
      reports: new Map(
        [...members].map(([name, { journal }]) => [
          nodeId(name),
          reportOf(nodeId(name), journal.head.get()),
        ]),
      ),
    });
  gossip();
  const at = (name: string): Member => {
    const member = members.get(name);
    if (member === undefined) throw new Error(name);
    return member;
  };
  /** Applies one Raft entry on all nodes but those in `except`. */
  const commit = (name: string, except: readonly string[] = []) => {
    const before = state.get();
    const nodes = new Map(before.nodes).set(nodeId(name), clusterNode(name));
    const after = { ...before, index: before.index + 1, nodes };
    const command = { kind: "set_max_voters", maxVoters: 3 } as const;
    const events = deriveCommittedEvents({ before, after, command }, { timeMs: clock.now() });
    for (const [each, { journal }] of members) {
      if (except.includes(each)) continue;
      journal.record(events);
    }
    state.set({ ...after, nodes: before.nodes });
    return after.index;
  };
  return { at, agree: commit, gossip, statuses, directory };
}

function reportOf(node: NodeId, eventsHead: number) {
  return {
    nodeId: node,
    skeinVersion: "0.1.0",
    runtime: "memory",
    runtimeVersion: "",
    platform: { os: "linux", arch: "amd64" },
    capacity: { cpuMillis: 1, memoryBytes: 1 },
    httpPort: 80,
    routesIndex: 0,
    appliedIndex: 0,
    tasks: [],
    eventsHead,
  };
}

const lines = ({ events }: EventBatch) =>
  events.map(({ reason, object, by }) => `${reason} ${object.name} ${by}`);

t.test("every node lists the cluster's events in the same order, without duplicates", async (t) => {
  const { at, agree: commit } = await cluster(t, ["n1", "n2", "n3"]);
  const { signal } = new AbortController();
  commit("n9");
  at("n2").journal.observe([observed("web.1")], { index: 2 });
  at("n3").journal.observe([observed("web.2")], { index: 2 });
  const key = "NodeFailed/n8/1";
  for (const name of ["n1", "n2", "n3"]) {
    const object = { kind: "node", name: "n8" };
    at(name).journal.observe([{ reason: "NodeFailed", object, message: "", key }], { index: 2 });
  }
  const results = await Promise.all(
    ["n1", "n2", "n3"].map((name) => at(name).events.list(everything, { signal })),
  );
  t.strictSame(results[1], results[0]);
  t.strictSame(results[2], results[0]);
  t.strictSame(results[0]?.unreachable, []);
  t.strictSame(lines(results[0] ?? { events: [], unreachable: [], isCut: false }).sort(), [
    "NodeFailed n8 n1",
    "NodeJoined n9 log",
    "Unhealthy web.1 n2",
    "Unhealthy web.2 n3",
  ]);
  const some = { ...everything, objects: ["web.2"] };
  t.strictSame(lines(await at("n1").events.list(some, { signal })), ["Unhealthy web.2 n3"]);
});

t.test("unreachable nodes are reported, and gaps are filled from peers", async (t) => {
  const { at, agree: commit, gossip, statuses } = await cluster(t, ["n1", "n2", "n3"]);
  const { signal } = new AbortController();
  const index = commit("n9", ["n1"]);
  t.strictSame(lines(await at("n1").events.list(everything, { signal })), []);
  at("n1").journal.skipTo(index);
  commit("n8");
  statuses.set("n3", "failed");
  gossip();
  const found = await at("n1").events.list(everything, { signal });
  t.strictSame(lines(found), ["NodeJoined n9 log", "NodeJoined n8 log"]);
  t.strictSame(found.unreachable, ["n3"]);
});

t.test("a list over the limit keeps the newest events, and is marked truncated", async (t) => {
  const { at } = await cluster(t, ["n1", "n2"]);
  const { signal } = new AbortController();
  const many = Array.from({ length: 700 }, (_, i) => observed(`web.${i}`));
  at("n2").journal.observe(many, { index: 1 });
  const found = await at("n1").events.list({ ...everything, limit: 300 }, { signal });
  t.strictSame([found.events.length, found.isCut], [300, true]);
  t.equal(found.events.at(-1)?.object.name, "web.699");
  const all = await at("n1").events.list(everything, { signal });
  t.strictSame([all.events.length, all.isCut], [700, false]);
});

t.test("follow streams the events of all nodes, and resumes after an outage", async (t) => {
  const { at, agree: commit, gossip, statuses } = await cluster(t, ["n1", "n2"]);
  const ending = new AbortController();
  at("n2").journal.observe([observed("before")], { index: 1 });
  const stream = at("n1").events.follow(everything, { signal: ending.signal });
  const iterator = stream[Symbol.asyncIterator]();
  const next = async () => (await iterator.next()).value as EventBatch;
  t.strictSame(lines(await next()), ["Unhealthy before n2"]);
  at("n2").journal.observe([observed("web.1")], { index: 1 });
  gossip();
  t.strictSame(lines(await next()), ["Unhealthy web.1 n2"]);
  commit("n9");
  t.strictSame(lines(await next()), ["NodeJoined n9 log"]);
  statuses.set("n2", "failed");
  at("n2").journal.observe([observed("web.2")], { index: 1 });
  gossip();
  t.strictSame(await next(), { events: [], unreachable: ["n2"], isCut: false });
  statuses.set("n2", "alive");
  gossip();
  t.strictSame(lines(await next()), ["Unhealthy web.2 n2"]);
  const failed = { reason: "NodeFailed", object: { kind: "node", name: "n7" } } as const;
  const shared = { ...failed, message: "", key: "NodeFailed/n7/1" };
  at("n1").journal.observe([shared], { index: 1 });
  t.strictSame(lines(await next()), ["NodeFailed n7 n1"]);
  at("n2").journal.observe([shared, observed("web.3")], { index: 1 });
  gossip();
  t.strictSame(
    lines(await next()),
    ["Unhealthy web.3 n2"],
    "a duplicate from another node is dropped",
  );
  const index = commit("n8", ["n1"]);
  at("n1").journal.skipTo(index);
  t.strictSame(
    lines(await next()),
    ["NodeJoined n8 log"],
    "events skipped by a snapshot are fetched",
  );
  ending.abort();
  t.equal((await iterator.next()).done, true);
});

t.test("the limit of follow applies only to past events", async (t) => {
  const { at, gossip } = await cluster(t, ["n1", "n2"]);
  const ending = new AbortController();
  at("n2").journal.observe([observed("web.1"), observed("web.2")], { index: 1 });
  const stream = at("n1").events.follow({ ...everything, limit: 1 }, { signal: ending.signal });
  const iterator = stream[Symbol.asyncIterator]();
  t.strictSame(lines((await iterator.next()).value), ["Unhealthy web.2 n2"]);
  at("n1").journal.observe([observed("web.3"), observed("web.4")], { index: 1 });
  at("n2").journal.observe([observed("web.5"), observed("web.6")], { index: 1 });
  gossip();
  const next: EventBatch = (await iterator.next()).value;
  t.strictSame(
    lines(next)
      .map((line) => line.split(" ")[1])
      .sort(),
    ["web.3", "web.4", "web.5", "web.6"],
  );
  t.equal(next.isCut, false);
  ending.abort();
});

t.test("events that a peer attributes to another node are ignored", async (t) => {
  const { at, directory } = await cluster(t, ["n1", "n2"]);
  const { signal } = new AbortController();
  const other = await openEventJournal({
    directory: join(directory, "liar"),
    self: nodeId("n1"),
    clock,
    expiryClock: trustClock(clock),
    logger: silentLogger,
  });
  t.teardown(() => other[Symbol.asyncDispose]());
  // Put an event with n1 as its author into the journal of n2.
  other.observe([observed("forged")], { index: 1 });
  at("n2").journal.record(other.after(0) ?? []);
  t.strictSame(lines(await at("n1").events.list(everything, { signal })), []);
});
