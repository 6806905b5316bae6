import t from "tap";
import { serviceKey } from "../../src/lib/index.ts";
import type { TaskTemplate } from "../../src/model/spec/index.ts";
import type { Command } from "../../src/model/state/index.ts";
import { template } from "../builders.ts";
import { World } from "./world.ts";

/** A stopped task holds its resources until its container is gone. */

const old = serviceKey("shop", "old");
const mode = { kind: "replicated", replicas: 1 } as const;
const port = { target: 80, published: 8080, protocol: "tcp", mode: "host" } as const;

const needed: Readonly<Record<string, Partial<TaskTemplate>>> = {
  CPU: { reservations: { cpuMillis: 3_000 } },
  memory: { reservations: { memoryBytes: 6 * 2 ** 30 } },
  "host port": { hostPorts: [{ ...port, appProtocol: "auto" }] },
};

const ends: Readonly<Record<string, (nowMs: number) => Command>> = {
  "scaled to 0": (nowMs) => ({ kind: "scale_service", service: old, replicas: 0, nowMs }),
  removed: () => ({ kind: "remove_services", services: [old] }),
  "removed with its namespace": () => ({ kind: "remove_namespace", namespace: "shop" }),
};

for (const [how, command] of Object.entries(ends)) {
  for (const [what, needs] of Object.entries(needed)) {
    t.test(`a service that was ${how} keeps its ${what} until its container is gone`, (t) => {
      const world = new World(["n1"]);
      world.put({ name: "old", mode, template: template(needs) });
      world.run(5_000);
      world.submit(command(world.now));
      world.put({ namespace: "next", name: "new", mode, template: template(needs) });
      while (world.plan());
      const next = serviceKey("next", "new");
      t.equal(world.serving(old).length, 1, "the old container is still running");
      t.equal(world.running(next).length, 0, "so the new one waits");
      world.run(5_000, () => t.ok(world.serving(old).length + world.serving(next).length <= 1));
      t.equal(world.serving(next).length, 1, "and then it starts");
      t.end();
    });
  }
}

t.test(
  "a removed service's task keeps its reservation when a smaller service reuses the name",
  (t) => {
    const world = new World(["n1"]);
    world.put({ name: "old", mode, template: template(needed["CPU"]) });
    world.run(5_000);
    world.submit({ kind: "remove_services", services: [old] });
    world.put({ name: "old", mode, template: template({ reservations: { cpuMillis: 10 } }) });
    world.put({ name: "new", mode, template: template(needed["CPU"]) });
    while (world.plan());
    t.equal(world.running(serviceKey("shop", "new")).length, 0);
    world.run(5_000);
    t.equal(world.running(serviceKey("shop", "new")).length, 1);
    t.end();
  },
);

t.test("a task stopped before its node first reported it still holds its resources", (t) => {
  const world = new World(["n1"]);
  world.put({ name: "old", mode, template: template(needed["CPU"]) });
  while (world.plan());
  t.equal(world.running(old).length, 1, "its node may be starting it");
  world.submit({ kind: "remove_services", services: [old] });
  world.put({ name: "new", mode, template: template(needed["CPU"]) });
  while (world.plan());
  t.equal(world.running(serviceKey("shop", "new")).length, 0);
  world.run(5_000);
  t.equal(world.serving(serviceKey("shop", "new")).length, 1);
  t.end();
});
