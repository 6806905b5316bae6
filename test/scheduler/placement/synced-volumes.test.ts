import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec } from "../../builders.ts";
import { FakeCluster } from "../fake-cluster.ts";

function mounting(
  sources: readonly string[],
  options: Partial<MountSpec["delivery"]> = {},
  image = "web:1",
) {
  const mounts = sources.map((source): MountSpec => {
    const sync = { path: `./${source}`, pieces: [], ...options };
    return { kind: "volume", source, target: `/${source}`, readOnly: false, delivery: sync };
  });
  return {
    mode: { kind: "replicated", replicas: 1 } as const,
    template: { ...serviceSpec().template, image, mounts },
  };
}

function write(cluster: FakeCluster, tasks = cluster.running()): void {
  for (const { id } of tasks) cluster.submit({ kind: "bind_volume", taskId: id, volume: "a" });
}

t.test("synced files pin a replica to its node only after it writes to them", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"]);
  cluster.put(mounting(["a"], { isRoaming: true }));
  cluster.run(5_000);
  const first = cluster.running();
  cluster.setMember("n1", "failed");
  cluster.run(30_000);
  t.strictSame(cluster.perNode(), { n2: 1 });
  write(cluster, first);
  t.strictSame(
    [...(cluster.state.storage?.values() ?? [])].flatMap(({ locations }) => locations),
    [],
    "a replaced task's write pins nothing",
  );
  write(cluster);
  cluster.setMember("n2", "failed");
  cluster.run(30_000);
  t.equal(cluster.perNode()["n3"], undefined);
});

t.test("with synced files, an update starts first only for a single unwritten file", async (t) => {
  function tasksAtOnce(options: Partial<MountSpec["delivery"]>, isWritten: boolean): number {
    const cluster = new FakeCluster(["n1"]);
    cluster.put(mounting(["a"], options));
    cluster.run(5_000);
    if (isWritten) write(cluster);
    cluster.put(mounting(["a"], options, "web:2"));
    let most = 0;
    cluster.run(20_000, () => {
      most = Math.max(most, cluster.running().length);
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
      const cluster = new FakeCluster(["n1", "n2", "n3"]);
      cluster.put({ name: "a", ...mounting(["a"]) });
      cluster.put({ name: "b", ...mounting(["b"]) });
      cluster.put({ name: "c", ...mounting(["a", "b"]), placement: { constraints } });
      cluster.run(5_000);
      const there = { [constraints[0]?.value ?? "n1"]: 1 };
      for (const name of "abc") t.strictSame(cluster.perNode(serviceKey("shop", name)), there);
    }
  },
);
