import t from "tap";
import { startAddressHook } from "../../../src/features/public-address/address-hook.ts";
import { awaitWithdrawal } from "../../../src/features/public-address/withdraw.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import type { AddressHookCall } from "../../../src/model/state/automation/public-address.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { hasWhole } from "../../match-whole.ts";
import { AlertHarness } from "../alerts/alert-harness.ts";
import { createCluster, hook, setAddress } from "./cluster.ts";

/** Runs the leader's controllers on the real state machine. */
class HookWorld implements AsyncDisposable {
  readonly cluster = createCluster(setAddress({ hook }));
  readonly state = new Cell(this.cluster.state);
  readonly clock = new VirtualClock(0);
  readonly down = new Set<string>();
  isHookFailing = false;
  hasQuorum = true;
  readonly #calls: string[] = [];
  #leader = this.#startLeader();

  /** Returns the calls of this time, as `PREFERRED of NODES`. */
  async run(seconds: number): Promise<readonly string[]> {
    for (let second = 0; second < seconds; second += 1) await this.clock.advance(1_000);
    return this.#calls.splice(0);
  }

  async submit(command: Command) {
    if (!this.hasQuorum) throw new Error("no quorum");
    const { state, outcome } = apply(this.cluster.state, this.cluster.state.index + 1, command);
    this.cluster.state = state;
    this.state.set(state);
    return outcome;
  }

  async changeLeader(): Promise<void> {
    await this[Symbol.asyncDispose]();
    this.#leader = this.#startLeader();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#leader[Symbol.asyncDispose]();
  }

  #startLeader(): AsyncDisposable {
    return startAddressHook({
      state: this.state,
      clock: this.clock,
      logger: silentLogger,
      submit: (command) => this.submit(command),
      probe: async ({ name }) => (this.down.has(name) ? "unreachable" : "ready"),
      callHook: async (_record, message) => {
        const { preferred, nodes } = message as AddressHookCall;
        this.#calls.push(`${preferred.name} of ${nodes.map(({ name }) => name).join()}`);
        if (this.isHookFailing) throw new Error("the token hunter2 has expired");
      },
    });
  }
}

t.test("the hook gets the ready nodes and a stable preferred one, and never none", async (t) => {
  await using world = new HookWorld();
  t.same(await world.run(5), ["n1 of n1,n2,n3"]);
  world.down.add("n1");
  await world.run(1);
  world.down.clear();
  t.same(await world.run(5), [], "one failed check changes nothing");
  world.down.add("n1");
  t.same(await world.run(5), ["n2 of n2,n3"]);
  world.down.clear();
  t.same(await world.run(5), ["n2 of n1,n2,n3"]);
  await world.changeLeader();
  t.same(await world.run(5), []);
  world.down.add("n1").add("n2").add("n3");
  t.same(await world.run(10), []);
});

t.test("a new leader does not move the address for one failed check", async (t) => {
  await using world = new HookWorld();
  await world.run(5);
  world.down.add("n1");
  await world.changeLeader();
  await world.clock.advance(0);
  world.down.clear();
  t.same(await world.run(5), []);
});

t.test(
  "a leader without a quorum makes no call, and the next one lists no dead node",
  async (t) => {
    await using world = new HookWorld();
    await world.run(5);
    world.hasQuorum = false;
    world.down.add("n1");
    t.same(await world.run(10), []);
    await world.changeLeader();
    world.hasQuorum = true;
    t.same(await world.run(5), ["n2 of n2,n3"]);
  },
);

t.test("a failing hook raises an alert, backs off, and holds up a planned stop", async (t) => {
  await using world = new HookWorld();
  const alerts = new AlertHarness(world.cluster);
  const self = nodeId("n1");
  await world.run(5);
  world.isHookFailing = true;
  await world.submit({ kind: "announce_shutdown", nodeId: self, phase: "moving", sinceMs: 0 });
  let hasWithdrawn = false;
  const deps = {
    self,
    state: world.state,
    observations: new Cell(world.cluster.observations),
    clock: world.clock,
    isProxyReady: async () => false,
    hasQuorum: () => true,
  };
  void awaitWithdrawal(deps, new AbortController()).then(() => {
    hasWithdrawn = true;
  });
  t.ok((await world.run(20)).length < 10);
  t.notOk(hasWithdrawn);
  hasWhole(t, alerts.query(), [{ reason: "address_hook_failed" }]);
  t.notMatch(JSON.stringify(alerts.query()), "hunter2");
  world.isHookFailing = false;
  await world.changeLeader();
  t.same(await world.run(2), ["n2 of n2,n3"]);
  t.ok(hasWithdrawn);
  t.same(alerts.query(), []);
});
