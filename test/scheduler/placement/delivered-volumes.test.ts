import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec } from "../../builders.ts";
import { World } from "../world.ts";

function mounting(
  sources: readonly string[],
  how: Partial<MountSpec["delivery"]> = {},
  image = "web:1",
) {
  const mounts = sources.map((source): MountSpec => {
    const delivery = { path: `./${source}`, pieces: [], ...how };
    return { kind: "volume", source, target: `/${source}`, readOnly: false, delivery };
  });
  return {
    mode: { kind: "replicated", replicas: 1 } as const,
    template: { ...serviceSpec().template, image, mounts },
  };
}

function write(world: World, tasks = world.running()): void {
  for (const { id } of tasks) world.submit({ kind: "bind_volume", taskId: id, volume: "a" });
}

t.test("synced files pin a replica to its node only after it writes to them", async (t) => {
  const world = new World(["n1", "n2", "n3"]);
  world.put(mounting(["a"], { isRoaming: true }));
  world.run(5_000);
  const first = world.running();
  world.setMember("n1", "failed");
  world.run(30_000);
  t.strictSame(world.perNode(), { n2: 1 });
  write(world, first);
  t.equal(world.state.volumeHomes.size, 0, "a replaced task's write pins nothing");
  write(world);
  world.setMember("n2", "failed");
  world.run(30_000);
  t.equal(world.perNode()["n3"], undefined);
});

t.test("with synced files, an update starts first only for a single unwritten file", async (t) => {
  function tasksAtOnce(how: Partial<MountSpec["delivery"]>, isWritten: boolean): number {
    const world = new World(["n1"]);
    world.put(mounting(["a"], how));
    world.run(5_000);
    if (isWritten) write(world);
    world.put(mounting(["a"], how, "web:2"));
    let most = 0;
    world.run(20_000, () => {
      most = Math.max(most, world.running().length);
    });
    return most;
  }
  t.equal(tasksAtOnce({ isRoaming: true, isFile: true }, false), 2);
  t.equal(tasksAtOnce({ isRoaming: true, isFile: true }, true), 1);
  t.equal(tasksAtOnce({ isRoaming: true }, false), 1);
});

t.test(
  "services that share volumes, even transitively, start on a node that suits all",
  async (t) => {
    const onThird = { key: "node.hostname", operator: "==", value: "n3" } as const;
    for (const constraints of [[], [onThird]]) {
      const world = new World(["n1", "n2", "n3"]);
      world.put({ name: "a", ...mounting(["a"]) });
      world.put({ name: "b", ...mounting(["b"]) });
      world.put({ name: "c", ...mounting(["a", "b"]), placement: { constraints } });
      world.run(5_000);
      const there = { [constraints[0]?.value ?? "n1"]: 1 };
      for (const name of "abc") t.strictSame(world.perNode(serviceKey("shop", name)), there);
    }
  },
);
