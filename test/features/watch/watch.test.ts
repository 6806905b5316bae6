import t from "tap";
import type { EventView, WatchDocument } from "../../../src/api/contract/index.ts";
import {
  liveTaskSchema,
  watchDocumentSchema,
} from "../../../src/api/contract/observability/watch.ts";
import { type ClusterFacts, taskViews } from "../../../src/api/views/views-of-state.ts";
import { watchHeartbeatMs } from "../../../src/features/watch/feed.ts";
import { feedLingerMs, WatchService } from "../../../src/features/watch/live.ts";
import { Cell, nodeId, randomBelow, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { formatIsoTime } from "../../../src/lib/time-text.ts";
import { type NodeReport, type Observations, sameValue } from "../../../src/model/state/index.ts";
import { listServiceChanges } from "../../../src/ui/model/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { serviceSpec, template } from "../../builders.ts";
import { uncoded } from "../../model/reasons/uncoded.ts";
import { World } from "../../scheduler/world.ts";
import { leading } from "../alerts/looking.ts";
import { Mirror } from "./mirror.ts";

type Asking = Partial<Omit<Parameters<WatchService["watch"]>[0], "signal">>;

/** A node's watch service over the scheduler's cluster model. */
class Rig {
  readonly world: World;
  readonly clock: VirtualClock;
  readonly live: WatchService;
  readonly events = new Cell<readonly EventView[]>([]);
  warnings: readonly string[] = [];
  looks = 0;
  followers = 0;
  readonly #observations: Cell<Observations>;
  readonly #seed: number;

  constructor(seed = 1, backlog?: number) {
    const behaviourOf = (image: string) => (image === "bad" ? "fails" : "serves");
    this.world = new World(["n1", "n2", "n3"], { seed, behaviourOf });
    this.clock = new VirtualClock(this.world.now);
    this.#observations = new Cell(this.world.observations);
    this.#seed = seed;
    this.live = this.newLive(backlog);
  }

  get facts(): ClusterFacts {
    const known = { state: this.world.state, observations: this.#observations.get() };
    const own = { self: nodeId("n1"), version: "1", log: leading, pending: new Map() };
    return { ...known, ...own, nowMs: this.clock.now() };
  }

  newLive(backlog?: number): WatchService {
    return new WatchService({
      backend: {
        facts: () => {
          this.looks += 1;
          return this.facts;
        },
        intents: { views: () => [] },
        events: async () => ({ events: [], unreachable: [], isCut: false }),
        followEvents: (_, { signal }) => this.#follow(signal),
      },
      cells: [this.#observations],
      localInputs: () => ({
        warnings: this.warnings.map(uncoded),
        startedAtMs: 0,
        leaderlessSinceMs: undefined,
      }),
      ...(backlog !== undefined && { backlog }),
      clock: this.clock,
      random: seededRandom(this.#seed + this.looks),
      logger: silentLogger,
      signal: new AbortController().signal,
    });
  }

  /** As in a daemon, a report's task list keeps its identity while it is unchanged. */
  async pass(ms: number): Promise<void> {
    this.world.run(ms);
    const { members, reports } = this.world.observations;
    const stable = [...reports].map(([id, report]): [typeof id, NodeReport] => {
      const { tasks = [] } = this.#observations.get().reports.get(id) ?? {};
      return [id, sameValue(tasks, report.tasks) ? { ...report, tasks } : report];
    });
    this.#observations.set({ members, reports: new Map(stable) });
    await this.clock.advance(ms);
  }

  happen(namespace: string | null, reason = "Placed"): void {
    const id = String(this.events.get().length).padStart(4, "0");
    const place = { object: "cluster", objectId: null, service: null, node: null, revision: null };
    const fields = { type: "Normal", reason, message: "", index: 1, isAgreed: true } as const;
    const event = { id, time: formatIsoTime(this.clock.now()), namespace, ...place, ...fields };
    this.events.set([...this.events.get(), event]);
  }

  /** Opens a subscriber that can be paused and closed. */
  open(asking: Asking = {}, mirror = new Mirror(), live = this.live) {
    const closing = new AbortController();
    const documents: WatchDocument[] = [];
    let held: PromiseWithResolvers<void> | undefined;
    const query = { ...asking.query, after: mirror.index };
    const reading = (async () => {
      for await (const each of live.watch({ ...asking, query, signal: closing.signal })) {
        documents.push(watchDocumentSchema.parse(JSON.parse(JSON.stringify(each))));
        mirror.take(each);
        await held?.promise;
      }
    })();
    const release = () => {
      held?.resolve();
      held = undefined;
    };
    const hold = () => {
      held ??= Promise.withResolvers();
    };
    const close = async () => {
      closing.abort();
      release();
      await reading;
    };
    return { mirror, documents, hold, release, close };
  }

  async *#follow(signal: AbortSignal) {
    this.followers += 1;
    let news = Promise.withResolvers<void>();
    const stop = this.events.subscribe(() => news.resolve());
    signal.addEventListener("abort", () => news.resolve());
    for (; !signal.aborted; await news.promise) {
      news = Promise.withResolvers();
      yield { events: [...this.events.get()], unreachable: [], isCut: false };
    }
    stop();
    this.followers -= 1;
  }
}

t.test("the watch sends a snapshot, then only changed and removed rows", async (t) => {
  const rig = new Rig();
  rig.world.put({ template: template({ environment: { PASSWORD: "hunter2" } }) });
  await rig.pass(10_000);
  const { documents, close } = rig.open();
  await rig.pass(250);
  const [snapshot] = documents;
  t.equal(snapshot?.kind, "snapshot");
  t.strictSame([snapshot?.tasks?.put.length, snapshot?.intents], [3, { put: [], gone: [] }]);
  t.notMatch(JSON.stringify(snapshot), /hunter2|"spec"/);
  const id = rig.world.running()[0]?.id;
  if (id !== undefined) rig.world.setStatus(id, { restarts: 1 });
  await rig.pass(500);
  const { kind, index: _, time: __, ...parts } = documents[1] ?? {};
  const row = snapshot?.tasks?.put.find((each) => each.id === id);
  t.strictSame([kind, parts], ["changes", { tasks: { put: [{ ...row, restarts: 1 }], gone: [] } }]);
  rig.world.scale(2);
  await rig.pass(5_000);
  t.equal(documents.flatMap(({ tasks }) => tasks?.gone ?? []).length, 1);
  await close();
});

t.test("an event shares a document with the change that caused it", async (t) => {
  const rig = new Rig();
  rig.world.put();
  await rig.pass(10_000);
  const { documents, close } = rig.open();
  await rig.clock.advance(10);
  rig.happen("default", "Restarted");
  await rig.clock.advance(10);
  for (const { id } of rig.world.running()) rig.world.setStatus(id, { restarts: 1 });
  await rig.pass(250);
  const told = () => documents.map(({ tasks, events }) => [tasks?.put.length, events?.put.length]);
  t.strictSame(told().slice(1), [[3, 1]]);
  rig.happen(null, "TokenCreated");
  await rig.clock.advance(250);
  t.strictSame(told().slice(2), [[undefined, 1]], "an event alone is sent too");
  await close();
});

t.test("a rollback is offered only if there is a revision to restore", async (t) => {
  const rig = new Rig();
  const { mirror, close } = rig.open();
  const update = { ...serviceSpec().update, failureAction: "rollback" } as const;
  const isOfferedAfter = async (image: string) => {
    rig.world.put({ template: template({ image }), update });
    await rig.pass(60_000);
    return mirror
      .rows("services")
      .flatMap(listServiceChanges)
      .some(({ kind }) => kind === "rollback");
  };
  t.notOk(await isOfferedAfter("web:1"));
  t.notOk(await isOfferedAfter("bad"), "the failed update was rolled back automatically");
  t.ok(await isOfferedAfter("web:2"));
  await close();
});

t.test("heartbeats come every ten seconds, even while filtered rows change", async (t) => {
  const rig = new Rig();
  const { documents, close } = rig.open({ query: { topics: "services", namespace: "other" } });
  await rig.pass(250);
  for (let replicas = 1; replicas <= 4; replicas += 1) {
    rig.world.put({ mode: { kind: "replicated", replicas } });
    await rig.pass(watchHeartbeatMs / 2);
  }
  t.strictSame(
    documents.map(({ kind, time }) => [kind, Date.parse(time) - 1_000_000]),
    [
      ["snapshot", 0],
      ["alive", 10_000],
      ["alive", 20_000],
    ],
  );
  await close();
});

t.test("subscribers share one refresh, and none runs without subscribers", async (t) => {
  const rig = new Rig();
  rig.world.put();
  const looksIn = async (ms: number) => {
    const before = rig.looks;
    for (let passed = 0; passed < ms; passed += 250) await rig.pass(250);
    return rig.looks - before;
  };
  t.equal(await looksIn(2_000), 0);
  const readers = [rig.open()];
  await looksIn(1_000);
  const forOne = await looksIn(2_000);
  readers.push(...Array.from({ length: 9 }, () => rig.open()));
  await looksIn(1_000);
  t.ok(forOne > 0);
  t.strictSame([await looksIn(2_000), rig.followers], [forOne, 1]);
  await Promise.all(readers.map(({ close }) => close()));
  t.strictSame([await looksIn(2_000), rig.followers], [0, 0]);
});

t.test(
  "the watch resumes from an index in the backlog, and otherwise sends a snapshot",
  async (t) => {
    const rig = new Rig(1, 10);
    const visit = async (mirror: Mirror, live = rig.live) => {
      const { documents, close } = rig.open({}, mirror, live);
      await rig.pass(250);
      await close();
      return documents[0]?.kind;
    };
    const mirror = new Mirror();
    t.equal(await visit(mirror), "snapshot");
    t.equal(await visit(mirror), "changes", "responds at once, even without changes");
    rig.world.put();
    await rig.pass(5_000);
    t.equal(
      await visit(mirror),
      "changes",
      "includes changes made while no subscriber was connected",
    );
    t.equal(mirror.rows("tasks").length, 3);
    rig.world.scale(20);
    await rig.pass(5_000);
    t.equal(await visit(mirror), "snapshot", "more changes than the backlog holds");
    await rig.clock.advance(feedLingerMs);
    t.equal(await visit(mirror), "snapshot", "the feed was dropped after its linger time");
    t.equal(await visit(mirror, rig.newLive()), "snapshot", "another daemon");
    for (const index of ["", "x", "x.1", `${mirror.index}000`, ".-1"]) {
      t.equal(await visit(Object.assign(new Mirror(), { index })), "snapshot", `"${index}"`);
    }
  },
);

t.test("a scoped token sees its namespaces, and the node rows that affect them", async (t) => {
  const rig = new Rig();
  const big = template({ reservations: { cpuMillis: 99_000 } });
  for (const namespace of ["shop", "bank"]) {
    rig.world.put({ namespace });
    rig.world.put({ namespace, name: "big", template: big });
  }
  rig.warnings = ["the separation of bank/web is not enforced"];
  const kept = rig.open({ within: ["shop"] });
  const all = rig.open();
  await rig.pass(5_000);
  for (const namespace of ["shop", "bank"]) rig.happen(namespace);
  for (const reason of ["NodeFailed", "TokenCreated"]) rig.happen(null, reason);
  rig.world.setMember("n3", "failed");
  await rig.pass(1_000);
  const ids = ["node/n3:node_lost", "service/shop/big:no_place"];
  const { signal } = new AbortController();
  const listed = await rig.live.listAlerts({ query: {}, within: ["shop"], signal });
  t.strictSame(listed, kept.mirror.rows("attention"));
  t.strictSame(
    listed.map(({ id }) => id),
    ids,
  );
  const banks = all.mirror.rows("tasks").filter(({ namespace }) => namespace === "bank");
  rig.world.submit({ kind: "remove_namespace", namespace: "bank" });
  await rig.pass(5_000);
  const hidden = new RegExp(["bank", "TokenCreated", ...banks.map(({ id }) => id)].join("|"));
  t.match(JSON.stringify(all.documents), hidden);
  t.notMatch(JSON.stringify(kept.documents), hidden);
  t.strictSame(
    kept.mirror.rows("events").map(({ reason }) => reason),
    ["Placed", "NodeFailed"],
  );
  await Promise.all([kept.close(), all.close()]);
});

t.test("subscribers that stall, disconnect and resume converge on the true state", async (t) => {
  const kinds = new Set<string>();
  for (let seed = 1; seed <= 8; seed += 1) {
    const random = seededRandom(seed);
    const pick = <Item>(...items: readonly Item[]) => items[randomBelow(random, items.length)];
    const rig = new Rig(seed, 40);
    const { world } = rig;
    const askings: readonly Asking[] = [{}, { query: { namespace: "a" } }, { within: ["b"] }];
    const readers = askings.map((asking) => rig.open(asking));
    for (let step = 0; step < 60; step += 1) {
      const [namespace = "", name = ""] = [pick("a", "b"), pick("web", "db")];
      const node = pick("n2", "n3") ?? "";
      const image = pick("web:1", "web:2", "bad") ?? "";
      const spec = serviceSpec({ namespace, name, template: template({ image }) });
      pick(
        () => world.put({ ...spec, mode: { kind: "replicated", replicas: pick(0, 2, 5) ?? 0 } }),
        () => world.put({ ...spec, mode: { kind: "global" } }),
        () => world.put({ ...spec, template: template({ reservations: { cpuMillis: 3_000 } }) }),
        () => world.setMember(node, pick("alive", "alive", "suspect", "failed") ?? "alive"),
        () => world.silenceEngine(node, pick(true, false, false)),
        () => {
          const eligibility = pick("drain", "active", "active") ?? "active";
          world.submit({ kind: "set_eligibility", nodeId: nodeId(node), eligibility });
        },
        () => {
          const services = [...world.state.services.keys()].slice(0, 1);
          world.submit({ kind: "remove_services", services });
        },
        () => {
          const task = pick(...world.state.tasks.values());
          if (task !== undefined) world.setStatus(task.id, { restarts: step });
        },
        () => {
          for (let i = 0; i < 30; i += 1) rig.happen(pick("a", "b", null) ?? null);
        },
      )?.();
      const which = randomBelow(random, readers.length);
      const reader = readers[which];
      if (reader === undefined) continue;
      const what = pick("hold", "release", "leave", "return");
      if (what === "hold" || what === "release") reader[what]();
      else await reader.close();
      await rig.pass(pick(250, 1_000, 3_000) ?? 0);
      if (what !== "return") continue;
      readers[which] = rig.open(askings[which], reader.mirror);
      for (const { kind } of reader.documents.slice(1)) kinds.add(kind);
    }
    for (const [i, reader] of readers.entries()) {
      await reader.close();
      const again = rig.open(askings[i], reader.mirror);
      // A new service, which cannot have cached a stale row.
      const fresh = rig.open(askings[i], new Mirror(), rig.newLive());
      await rig.clock.advance(6_000);
      const comparable = ({ mirror }: typeof fresh) => ({
        ...mirror.all,
        // An alert without a recorded start time dates from when each evaluator first saw it.
        attention: mirror.rows("attention").map(({ since: _, ...rest }) => rest),
      });
      await rig.clock.advance(i === 0 ? 20_000 : 0);
      t.strictSame(comparable(again), comparable(fresh), `seed ${seed}, subscriber ${i}`);
      if (i === 0) {
        const truth = taskViews(rig.facts, {}).map((view) => liveTaskSchema.parse(view));
        t.strictSame(new Set(again.mirror.rows("tasks")), new Set(truth));
      }
      await Promise.all([again.close(), fresh.close()]);
    }
  }
  t.ok(
    kinds.has("snapshot") && kinds.has("changes"),
    "the run covered both resuming and overflowing the backlog",
  );
});
