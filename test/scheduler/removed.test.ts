import t from "tap";
import { serviceKey } from "../../src/lib/index.ts";
import type { TaskTemplate } from "../../src/model/spec/index.ts";
import type { Command } from "../../src/model/state/index.ts";
import { template } from "../builders.ts";
import { FakeCluster } from "./fake-cluster.ts";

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
      const cluster = new FakeCluster(["n1"]);
      cluster.put({ name: "old", mode, template: template(needs) });
      cluster.run(5_000);
      cluster.submit(command(cluster.now));
      cluster.put({ namespace: "next", name: "new", mode, template: template(needs) });
      while (cluster.plan());
      const next = serviceKey("next", "new");
      t.equal(cluster.serving(old).length, 1, "the old container is still running");
      t.equal(cluster.running(next).length, 0, "so the new one waits");
      cluster.run(5_000, () =>
        t.ok(cluster.serving(old).length + cluster.serving(next).length <= 1),
      );
      t.equal(cluster.serving(next).length, 1, "and then it starts");
      t.end();
    });
  }
}

t.test(
  "a removed service's task keeps its reservation when a smaller service reuses the name",
  (t) => {
    const cluster = new FakeCluster(["n1"]);
    cluster.put({ name: "old", mode, template: template(needed["CPU"]) });
    cluster.run(5_000);
    cluster.submit({ kind: "remove_services", services: [old] });
    cluster.put({ name: "old", mode, template: template({ reservations: { cpuMillis: 10 } }) });
    cluster.put({ name: "new", mode, template: template(needed["CPU"]) });
    while (cluster.plan());
    t.equal(cluster.running(serviceKey("shop", "new")).length, 0);
    cluster.run(5_000);
    t.equal(cluster.running(serviceKey("shop", "new")).length, 1);
    t.end();
  },
);

t.test("a task stopped before its node first reported it still holds its resources", (t) => {
  const cluster = new FakeCluster(["n1"]);
  cluster.put({ name: "old", mode, template: template(needed["CPU"]) });
  while (cluster.plan());
  t.equal(cluster.running(old).length, 1, "its node may be starting it");
  cluster.submit({ kind: "remove_services", services: [old] });
  cluster.put({ name: "new", mode, template: template(needed["CPU"]) });
  while (cluster.plan());
  t.equal(cluster.running(serviceKey("shop", "new")).length, 0);
  cluster.run(5_000);
  t.equal(cluster.serving(serviceKey("shop", "new")).length, 1);
  t.end();
});
