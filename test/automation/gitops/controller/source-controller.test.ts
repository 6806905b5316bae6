import t, { type Test } from "tap";
import { serviceKey } from "../../../../src/lib/index.ts";
import type { SourceSpec } from "../../../../src/model/state/automation/source.ts";
import { parseValid } from "../../../compose/parse.ts";
import { FakeCluster } from "../../../scheduler/fake-cluster.ts";
import { SourceWorld } from "./world.ts";

async function startSynced(t: Test, settings: Partial<SourceSpec> = {}) {
  const world = new SourceWorld();
  t.teardown(() => world[Symbol.asyncDispose]());
  world.put(settings);
  await world.run(5);
  t.strictSame([world.phase, world.deployed], ["synced", "a a"]);
  world.syncs.length = 0;
  return world;
}

t.test(
  "50 unchanged sources of a repository cost one poll per interval, also for a new leader",
  async (t) => {
    await using world = new SourceWorld();
    for (let i = 0; i < 50; i += 1) world.put({}, `team${i}`);
    await world.run(2);
    t.equal(world.activeSyncs, 4);
    await world.run(60);
    const [{ index }, polls] = [world.state.get(), world.polls];
    world.changeLeader();
    await world.run(450);
    t.ok(world.polls - polls <= 11);
    t.equal(world.state.get().index, index);
    t.equal(world.syncs.length, 50);
  },
);

t.test("a commit is applied within a minute, and the history is bounded", async (t) => {
  const world = await startSynced(t);
  for (const commit of "bcdefghijklm") {
    world.head = commit;
    await world.run(60);
    t.equal(world.deployed, `${commit} ${commit}`);
  }
  t.equal(world.source?.status?.history?.map(({ commit }) => commit).join(""), "mlkjihgfed");
});

t.test("a burst of webhooks causes one poll per second, and the last commit wins", async (t) => {
  const world = await startSynced(t);
  const { polls } = world;
  for (let i = 0; i < 100; i += 1) {
    world.push(`c${i}`);
    await world.run(0.01);
  }
  await world.run(5);
  t.equal(world.polls - polls, 2);
  t.strictSame(world.syncs, ["c0 none", "c99 none"]);
});

t.test("a server that stays down is recorded once, and so is its return", async (t) => {
  const world = await startSynced(t);
  const { index } = world.state.get();
  world.isServerDown = true;
  await world.run(500);
  t.equal(world.phase, "failed");
  world.isServerDown = false;
  await world.run(60);
  t.strictSame([world.phase, world.state.get().index - index, world.syncs], ["synced", 2, []]);
});

t.test("a deleted branch fails a request, and removes nothing", async (t) => {
  const world = await startSynced(t);
  world.head = undefined;
  world.request();
  await world.run(2);
  t.strictSame([world.phase, world.deployed], ["failed", "a a"]);
  t.match(world.source?.status?.pollFailure?.message, "has no branch main");
});

t.test("a commit that does not render is retried only on request", async (t) => {
  const world = await startSynced(t);
  world.push("broken");
  await world.run(600);
  world.changeLeader();
  await world.run(600);
  world.request();
  await world.run(600);
  t.strictSame(world.syncs, ["broken none", "broken all"]);
  t.equal(world.phase, "failed");
});

t.test(
  "a refused commit is retried with backoff, and a force-push undoes its first half",
  async (t) => {
    const world = await startSynced(t);
    world.push("refused");
    await world.run(1_000);
    t.strictSame([world.syncs.length, world.deployed], [9, "refused a"]);
    world.push("a");
    await world.run(4);
    t.strictSame([world.phase, world.deployed], ["synced", "a a"]);
  },
);

t.test("the next leader finishes a requested sync", async (t) => {
  const world = await startSynced(t);
  world.head = "b";
  world.request();
  await world.run(1.5);
  t.equal(world.deployed, "b a");
  world.changeLeader();
  await world.run(5);
  t.strictSame([world.phase, world.deployed, world.syncs], ["synced", "b b", ["b all", "b all"]]);
});

t.test("a suspension cancels the sync in flight, and all timers", async (t) => {
  const world = await startSynced(t);
  world.push("b");
  await world.run(1.5);
  world.put({ isSuspended: true });
  await world.run(100);
  t.strictSame([world.deployed, world.clock.sleepers], ["b a", 0]);
  world.put();
  await world.run(5);
  t.equal(world.deployed, "b b");
});

t.test("deleting a namespace removes its source, also in mid-sync", async (t) => {
  const object = { kind: "Namespace", namespace: "", name: "shop" };
  for (const command of [
    { kind: "remove_namespace", namespace: "shop" },
    { kind: "delete_object", object, basedOn: 0, nowMs: 0 },
  ] as const) {
    const world = await startSynced(t);
    world.push("b");
    await world.run(0.5);
    world.commit(command);
    await world.run(100);
    t.equal(world.source, undefined);
    t.notMatch(world.deployed, "b");
  }
});

t.test("drift stays unless the source heals itself, which backs off in a fight", async (t) => {
  const world = await startSynced(t);
  world.deploy("web", "manual");
  await world.run(100);
  t.strictSame([world.phase, world.syncs], ["drifted", []]);
  world.put({ selfHeals: true });
  for (let i = 0; i < 100; i += 1) {
    world.deploy("web", "manual");
    await world.run(3);
  }
  t.ok(world.syncs.length <= 7);
  await world.run(300);
  t.strictSame([world.deployed, world.syncs.at(-1)], ["a a", "a modified"]);
});

t.test("self-healing starts no sync for a rollback or a deletion", async (t) => {
  const world = await startSynced(t, { selfHeals: true });
  world.push("b");
  await world.run(5);
  world.commit({
    kind: "roll_back_service",
    service: serviceKey("shop", "web"),
    revision: 1,
    nowMs: 0,
  });
  world.commit({ kind: "remove_services", services: [serviceKey("shop", "worker")] });
  await world.run(600);
  t.strictSame([world.phase, world.syncs], ["rolled_back", ["b modified"]]);
});

t.test("a prune that becomes due causes one more sync, also under a new leader", async (t) => {
  const world = await startSynced(t);
  world.pendingPrune = "awaits_rollout";
  world.changeLeader();
  await world.run(20);
  t.strictSame(world.syncs, []);
  world.pendingPrune = "due";
  await world.run(5);
  t.strictSame([world.syncs, world.phase], [["a none"], "synced"]);
});

t.test("a commit that would stop a migration waits for it, and does not fail", async (t) => {
  const world = await startSynced(t);
  const { services: specs } = parseValid(`
name: shop
services:
  worker: {image: "app:a"}
  web: {image: "app:a", depends_on: {worker: {condition: service_completed_successfully}}}
`);
  const cluster = new FakeCluster(["n1"], { behaviourOf: () => "completes", workMs: 60_000 });
  cluster.state = world.state.get();
  cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
  cluster.run(10_000);
  world.state.set(cluster.state);
  world.push("removal");
  world.request();
  await world.run(600);
  t.equal(world.phase, "syncing");
  t.equal(world.source?.status?.failure, undefined);
  t.equal(world.syncs.length, 1, "the wait fetches nothing");
  cluster.state = world.state.get();
  cluster.run(70_000);
  world.state.set(cluster.state);
  await world.run(10);
  t.equal(world.deployed, "removal removal");
  t.equal(world.syncs.at(-1), "removal all", "the request has outlasted the wait");
});
