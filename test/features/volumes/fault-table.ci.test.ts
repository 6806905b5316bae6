import t from "tap";
import { RuntimeError } from "../../../src/agent/runtime/errors.ts";
import { planPrune } from "../../../src/features/volumes/deletion.ts";
import { codeOf, nodeId, serviceKey } from "../../../src/lib/index.ts";
import { template } from "../../builders.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { mount, one, operationsOn, type VolumeFixture } from "./operations.ts";
import { archiveOf, createVolumeFixture } from "./volume-fixture.ts";

t.setTimeout(120_000);

const backup = await archiveOf("backup");

const operations: Readonly<Record<string, (fixture: VolumeFixture) => Promise<unknown>>> = {
  export: (fixture) => operationsOn(fixture).export({ stop: true }),
  "copy from a to b": (fixture) => operationsOn(fixture).copy({ from: "a", replace: true }),
  import: (fixture) => operationsOn(fixture).import(backup),
  "rm on a": (fixture) => operationsOn(fixture).remove("a"),
  prune: async (fixture) => {
    const { deleted } = planPrune(await operationsOn(fixture).list(), { isUnattended: false });
    if (deleted.length === 0) throw Object.assign(new Error("nothing to remove"), { code: "none" });
    for (const { name, node } of deleted) await operationsOn(fixture, name).remove(node);
  },
};

/** Each changes the fixture, in which `shop/web` starts out on `a`. */
const faults: Readonly<Record<string, (fixture: VolumeFixture) => unknown>> = {
  healthy: () => undefined,
  down: ({ world }) => world.submit({ kind: "remove_services", services: [web] }),
  moved: (fixture) => operationsOn(fixture).copy(),
  reset: ({ world, b }) => world.submit({ kind: "reset_storage", name: "data", nodes: [b.id] }),
  stopped: ({ world }) => world.scale(0),
  locked: ({ world, a, b }) => {
    const lock = {
      id: "other",
      holder: nodeId("d"),
      volumes: ["data"],
      nodes: [a.id, b.id],
      purpose: "exported",
    };
    world.setMember("d", "alive");
    world.submit({ kind: "lock_volumes", lock });
  },
  missing: async (fixture) => {
    await fixture.a.store.remove("data", fixture);
    fixture.world.submit({
      kind: "mark_storage",
      name: "data",
      nodeId: fixture.a.id,
      isMissing: true,
    });
  },
  recreated: (fixture) => fixture.a.store.create({ name: "data" }, fixture),
  "foreign container": ({ a }) => {
    a.store.users = async () => [
      {
        volume: "data",
        containerId: "1",
        name: "other",
        isRunning: true,
        isOwn: false,
        target: "/",
        labels: {},
      },
    ];
  },
  "engine down": ({ a }) => {
    a.store.users = () => Promise.reject(new RuntimeError("engine_unreachable", "no engine"));
  },
  "engine drops writes": ({ a, b }) => {
    for (const { hooks } of [a, b]) hooks.onWrite = async () => Buffer.alloc(1_024);
  },
  "disk full": ({ a, b }) => {
    for (const { hooks } of [a, b])
      hooks.onWrite = () => Promise.reject(new Error("no space left"));
  },
  "engine holds it": ({ a: { store } }) => {
    const { remove } = store;
    store.remove = (name, options) =>
      name === "data" ? Promise.reject(new Error("volume is in use")) : remove(name, options);
  },
  "a failed": ({ world }) => world.setMember("a", "failed"),
  "b failed": ({ world }) => world.setMember("b", "failed"),
  "b draining": ({ world }) => world.drain("b"),
  "a removed": ({ world, a }) => world.submit({ kind: "remove_node", nodeId: a.id }),
  "b removed": ({ world, b }) => world.submit({ kind: "remove_node", nodeId: b.id }),
};

// An error code, or `ok:` and the node on which the service runs afterwards.
const table = `
                       | export      | copy from a to b | import      | rm on a     | prune
healthy                | ok:a        | ok:b             | ok:a        | conflict    | none
stopped                | ok:         | ok:              | ok:         | conflict    | none
down                   | ok:         | ok:              | ok:         | ok:         | ok:
locked                 | conflict    | conflict         | conflict    | conflict    | none
missing                | not_found   | not_found        | ok:a        | conflict    | none
missing, recreated     | conflict    | conflict         | ok:a        | conflict    | none
missing, down          | not_found   | not_found        | ok:         | ok:         | none
foreign container      | conflict    | conflict         | conflict    | conflict    | none
engine down            | internal    | internal         | internal    | internal    | none
engine drops writes    | ok:a        | conflict         | conflict    | conflict    | none
disk full              | ok:a        | internal         | internal    | conflict    | none
engine holds it        | ok:a        | ok:b             | internal    | conflict    | none
a failed               | unreachable | unreachable      | unreachable | unreachable | none
a removed              | not_found   | not_found        | ok:c        | conflict    | none
b failed               | ok:a        | unreachable      | ok:a        | conflict    | none
b draining             | ok:a        | conflict         | ok:a        | conflict    | none
moved                  | ok:b        | conflict         | ok:b        | ok:b        | ok:b
moved, down            | ok:         | conflict         | ok:         | ok:         | ok:
moved, down, b failed  | unreachable | unreachable      | unreachable | ok:         | none
moved, b removed       | conflict    | not_found        | conflict    | ok:         | none
moved, stopped, reset  | conflict    | conflict         | conflict    | ok:         | none`;

const [[, ...columns] = [], ...rows] = table
  .slice(1)
  .split("\n")
  .map((line) => line.split("|").map((cell) => cell.trim()));
const other = serviceKey("shop", "other");

for (const [state = "", ...expected] of rows) {
  t.test(`volume operations: ${state}`, async (t) => {
    for (const [i, operation] of columns.entries()) {
      const fixture = await createVolumeFixture(t);
      const { a, b, c, world, settle } = fixture;
      const nodes = [a, b, c];
      for (const { store, files } of nodes) {
        await store.create({ name: "data2" }, fixture);
        files.set("data2", await archiveOf("bystander"));
      }
      world.put({
        name: "other",
        mode: { ...one, replicas: 3 },
        placement: { constraints: [], maxReplicasPerNode: 1 },
        template: template({ mounts: [mount("data2")] }),
      });
      settle();
      for (const fault of state.split(", ")) {
        await faults[fault]?.(fixture);
        settle();
      }
      const bystander = () => [
        world.running(other).filter(({ nodeId }) => !state.includes(`${nodeId} failed`)),
        nodes.map(({ files }) => files.get("data2")),
        world.state.volumeLocks,
      ];
      const data = async () => [
        await operationsOn(fixture).list(),
        nodes.map(({ files }) => [...files]),
      ];
      const before = { bystander: bystander(), data: await data() };

      const outcome = await operations[operation]?.(fixture).then(
        () => `ok:${Object.keys(world.perNode())}`,
        codeOf,
      );
      t.equal(outcome, expected[i], operation);
      t.strictSame(
        bystander(),
        before.bystander,
        "the bystander is untouched, and no lock is left",
      );
      if (!outcome?.startsWith("ok:"))
        t.strictSame(await data(), before.data, "a failure changes no volume");
    }
  });
}
