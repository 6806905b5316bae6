// A node checks a database's files once it has the new image, and reports the result.

import t from "tap";
import { startDataChecks } from "../../../src/features/volumes/data-checks.ts";
import { StorageGuard } from "../../../src/features/volumes/storage-guard.ts";
import { Cell, nodeId, serviceKey, silentLogger } from "../../../src/lib/index.ts";
import { type Command, maxDataChecks, type NodeReport } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { toServices } from "../../parity/workload.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

const self = nodeId("n1");

function put(cluster: FakeCluster, image: string): void {
  const service = { volumes: ["data:/var/lib/postgresql/data"] };
  const specs = toServices({ image, volume: "data", service });
  cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
}

t.test("a check waits for the image, and a refusal is recorded once and retried", async (t) => {
  let [isThere, hasMoved] = [false, false];
  const cluster = new FakeCluster(["n1"], { imageOf: () => ({ isThere, failures: 0 }) });
  put(cluster, "postgres:16");
  cluster.run(10_000);
  put(cluster, "postgres:17");
  const clock = new VirtualClock();
  const observations = new Cell(cluster.observations);
  const events: string[] = [];
  await using checks = startDataChecks({
    self,
    state: new Cell(cluster.state),
    observations,
    checkFiles: async () => (hasMoved ? undefined : { summary: "Wrong", remedy: "Move them." }),
    recordRefusal: (_start, { reason, message }) => events.push(`${reason}: ${message}`),
    clock,
    logger: silentLogger,
  });
  const after = async (ms: number) => {
    await clock.advance(ms);
    return checks.dataChecks.get().map(({ refusal }) => refusal ?? "passed");
  };
  t.strictSame(await after(1), []);
  isThere = true;
  observations.set(cluster.observations);
  t.strictSame([await after(1), await after(10_000)], [["Wrong"], ["Wrong"]]);
  hasMoved = true;
  t.strictSame(await after(10_000), ["passed"]);
  t.strictSame(events, ["data_unusable: Wrong. Move them."]);
});

t.test("a node does not repeat a claim that the rules of 0.6 record otherwise", async (t) => {
  const cluster = new FakeCluster(["n1"]);
  cluster.state = { ...cluster.state, rules: 10 };
  put(cluster, "acme/postgres:17");
  cluster.run(10_000);
  const submitted: Command[] = [];
  const claim = async () => {
    const guard = new StorageGuard({
      self,
      state: new Cell(cluster.state),
      observations: new Cell(cluster.observations),
      store: undefined,
      submit: async (command) => ({ kind: "accepted", index: submitted.push(command) }),
    });
    for (const task of cluster.running(serviceKey("default", "web")))
      await guard.claim(task, new AbortController());
    return submitted.length;
  };
  t.equal(await claim(), 0);
  cluster.upgrade();
  t.equal(await claim(), 1, "the guessed directory leaves the record after the upgrade");
});

t.test("an update waits for a check only if the node will report one", async (t) => {
  const full = Array(maxDataChecks).fill({ taskId: "other", revision: 1 });
  for (const [situation, fields, revision] of [
    ["a check is under way", {}, 1],
    ["a node of 0.6", { rules: 10 }, 2],
    ["a full list", { dataChecks: full }, 2],
  ] as const) {
    const cluster = new (class extends FakeCluster {
      override get observations() {
        const { members, reports } = super.observations;
        const report = { ...reports.get(self), dataChecks: [], ...fields } as NodeReport;
        return { members, reports: new Map([[self, report]]) };
      }
    })(["n1"]);
    for (const image of ["postgres:17.1", "postgres:17.2"]) {
      put(cluster, image);
      cluster.run(30_000);
    }
    const revisions = cluster.running(serviceKey("default", "web")).map((task) => task.revision);
    t.strictSame(revisions, [revision], situation);
  }
});
