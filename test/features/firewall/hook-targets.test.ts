import t from "tap";
import { HookTargets } from "../../../src/features/firewall/hook-targets.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import type { Readiness } from "../../../src/proxy/readiness.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { createCluster } from "../public-address/cluster.ts";

const all = ["n1", "n2", "n3"];

/** The hook's targets on one of three voters. Proxies are ready unless `answers` says otherwise. */
class TargetWorld implements AsyncDisposable {
  readonly cluster = createCluster();
  readonly answers = new Map<string, Readiness | "unreachable">();
  hasQuorum = true;
  readonly #clock = new VirtualClock(0);
  readonly #targets = new HookTargets({
    state: readLive(() => this.cluster.state),
    observations: readLive(() => this.cluster.observations),
    log: readLive(() => ({ hasQuorum: this.hasQuorum, voters: all.map(nodeId) })),
    isReady: new Cell(true),
    probe: async ({ name }) => this.answers.get(name) ?? "ready",
    clock: this.#clock,
    logger: silentLogger,
  });

  get targets(): readonly string[] | undefined {
    return this.#targets.choose()?.map(({ name }) => name);
  }

  async after(seconds: number): Promise<readonly string[] | undefined> {
    await this.#clock.advance(seconds * 1_000);
    return this.targets;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#targets[Symbol.asyncDispose]();
  }
}

function readLive<T>(get: () => T) {
  return { get, subscribe: () => () => undefined };
}

t.test("a node whose proxy is not ready is no target, although its daemon is alive", async (t) => {
  await using world = new TargetWorld();
  world.answers.set("n2", "starting");
  t.equal(await world.after(0), undefined, "the first call waits for further checks of n2");
  t.strictSame(await world.after(3), ["n1", "n3"]);
  world.answers.clear();
  t.strictSame(await world.after(5), all);
  world.answers.set("n3", "unreachable");
  t.strictSame(await world.after(1), all, "one failed check changes nothing");
  t.strictSame(await world.after(4), ["n1", "n2"]);
});

t.test("a check that is lost right after the daemon's start removes no target", async (t) => {
  await using world = new TargetWorld();
  world.answers.set("n3", "unreachable");
  t.equal(await world.after(0), undefined);
  world.answers.clear();
  t.strictSame(await world.after(1), all);
});

t.test("a failure or a drain counts at once, but some node always remains", async (t) => {
  await using world = new TargetWorld();
  await world.after(5);
  world.cluster.setMember("n2", "failed");
  world.cluster.drain("n3");
  t.strictSame(world.targets, ["n1"]);
  world.answers.set("n1", "port-closed").set("n3", "drained");
  t.strictSame(await world.after(5), ["n1"], "none is ready, so those in service remain");
  world.cluster.drain("n1");
  t.strictSame(world.targets, ["n1", "n3"], "none is in service, so all live ones remain");
});

t.test("a node that is cut off never makes itself the only target", async (t) => {
  await using world = new TargetWorld();
  await world.after(5);
  world.answers.set("n2", "unreachable").set("n3", "unreachable");
  t.strictSame(await world.after(10), all, "before it notices the loss of the quorum");
  world.hasQuorum = false;
  for (const name of ["n2", "n3"]) world.cluster.setMember(name, "failed");
  t.strictSame(await world.after(10), all, "without a quorum");
  for (const name of ["n2", "n3"]) world.cluster.setMember(name, "alive");
  world.hasQuorum = true;
  t.strictSame(world.targets, all, "before its next check succeeds");
});

t.test("a node that reaches no other gets targets, so that its hook can admit them", async (t) => {
  await using world = new TargetWorld();
  world.hasQuorum = false;
  world.answers.set("n2", "unreachable").set("n3", "unreachable");
  t.strictSame(await world.after(0), all);
});
