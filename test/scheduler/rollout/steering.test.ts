import t from "tap";
import { serviceSpec } from "../../builders.ts";
import { all, World, web } from "../world.ts";

function steer(world: World, action: "restart" | "stop" | "start"): void {
  world.submit({ kind: "steer_service", service: web, action, nowMs: world.now });
}

const strategies = [
  {},
  { strategy: { kind: "blue-green", keepMs: 1_000 } },
  { order: "stop-first" },
] as const;

for (const more of strategies) {
  const how = "strategy" in more ? "blue-green" : "order" in more ? more.order : "start-first";
  t.test(`a restart replaces every task, ${how}`, async (t) => {
    const world = new World(["n1", "n2", "n3"]);
    world.put({ update: { ...serviceSpec().update, ...more } });
    world.run(4_000);
    const before = new Set(world.running().map(({ id }) => id));
    steer(world, "restart");
    let fewest = 3;
    world.run(60_000, () => {
      fewest = Math.min(fewest, world.serving().length);
    });
    t.ok(fewest >= (how === "stop-first" ? 2 : 3), `${fewest} served at least`);
    t.equal(world.serving().length, 3);
    t.notOk(
      world.running().some(({ id }) => before.has(id)),
      "all are new",
    );
    t.ok(all(world.running(), ({ revision }) => revision === 2));
    const decided = world.commands.length;
    world.run(20_000);
    t.equal(world.commands.length, decided, "nothing more is planned");
  });
}

for (const [how, make] of [
  ["stopped", (world: World) => steer(world, "stop")],
  ["scaled to zero", (world: World) => world.scale(0)],
] as const) {
  t.test(`a service that is ${how} during an update leaves no task behind`, async (t) => {
    const world = new World(["n1", "n2", "n3"], {
      behaviourOf: (_, task) => (task.revision === 2 && task.slot === 1 ? "fails" : "serves"),
    });
    world.put({ update: { ...serviceSpec().update, order: "stop-first", failureAction: "pause" } });
    world.run(4_000);
    steer(world, "restart");
    world.run(3_000);
    make(world);
    world.run(10_000);
    t.equal(world.state.tasks.size, 0);
  });
}

t.test("a restart whose new tasks fail is rolled back and keeps the old tasks", async (t) => {
  const world = new World(["n1", "n2", "n3"], {
    behaviourOf: (_, task) => (task.revision === 2 ? "fails" : "serves"),
  });
  world.put({ update: { ...serviceSpec().update, failureAction: "rollback" } });
  world.run(4_000);
  const before = world.running().map(({ id }) => id);
  steer(world, "restart");
  world.run(120_000);
  const now = new Set(world.serving().map(({ id }) => id));
  t.ok(
    before.every((id) => now.has(id)),
    "the old tasks keep serving",
  );
});

for (const mode of [{ kind: "replicated", replicas: 3 }, { kind: "global" }] as const) {
  t.test(`a stopped service (${mode.kind}) has no tasks until it is started`, async (t) => {
    const world = new World(["n1", "n2", "n3"]);
    world.put({ mode });
    world.run(4_000);
    steer(world, "stop");
    world.run(20_000);
    t.equal(world.running().length, 0);
    t.equal(world.state.tasks.size, 0, "and nothing is left of its tasks");
    world.join("n4");
    world.run(5_000);
    t.equal(world.running().length, 0, "not on a new node either");
    steer(world, "start");
    world.run(10_000);
    t.equal(world.serving().length, mode.kind === "global" ? 4 : 3);
  });
}
