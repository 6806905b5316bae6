import t from "tap";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { template } from "../../builders.ts";
import { World } from "../world.ts";

const update: ServiceSpec["update"] = {
  parallelism: 1,
  delayMs: 0,
  order: "start-first",
  monitorMs: 2_000,
  failureAction: "rollback",
  maxFailureRatio: 0,
};

type Mode = ServiceSpec["mode"];
const three: Mode = { kind: "replicated", replicas: 3 };

/** Runs an update on three nodes, of which some cannot start the second revision. */
function updated({ refusing, mode = three }: { refusing: readonly string[]; mode?: Mode }) {
  const world = new World(["n1", "n2", "n3"]);
  world.put({ mode, update, template: template({ image: "web:1" }) });
  world.run(10_000);
  world.put({ mode, update, template: template({ image: "web:2" }) });
  world.run(90_000, () => {
    for (const { id, nodeId, revision } of world.running()) {
      if (revision === 1 || !refusing.includes(nodeId)) continue;
      const message = "no space left on device";
      world.setStatus(id, { phase: "preparing", restarts: 2, startFailures: 2, message });
    }
  });
  const now = world.serving().map(({ nodeId, revision }) => `${nodeId} ${revision}`);
  const [service] = world.state.services.values();
  return { world, now, rollout: service?.rollout };
}

t.test("a task that one node cannot start runs on another, and the update completes", async (t) => {
  const { world, now, rollout } = updated({ refusing: ["n2"] });
  t.equal(rollout, "normal");
  t.equal(now.length, 3);
  t.ok(
    now.every((each) => /^n[13] 2$/.test(each)),
    now.join(", "),
  );
  const stopped = world.commands.flatMap(({ stop }) => stop.map(({ reason }) => reason));
  t.ok(
    stopped.includes("Failed: it could not be started on n2: no space left on device"),
    "the stop reason names the node and the cause",
  );
});

t.test("a revision that fails to start on two nodes and runs on none is rolled back", async (t) => {
  const { rollout, now } = updated({ refusing: ["n1", "n2", "n3"] });
  t.equal(rollout, "rolled_back");
  t.equal(now.length, 3);
});

t.test("a node that cannot start its global task does not block the others", async (t) => {
  const { rollout, now } = updated({ refusing: ["n1"], mode: { kind: "global" } });
  t.equal(rollout, "normal");
  t.strictSame(now.toSorted(), ["n1 1", "n2 2", "n3 2"], "it keeps its old task");
});

t.test("a failed start caused by the node does not use a job's retry", async (t) => {
  const world = new World(["n1", "n2", "n3"], { behaviourOf: () => "completes" });
  const never = { condition: "none", delayMs: 0, windowMs: 0 } as const;
  const mode = { kind: "replicated-job", completions: 3, parallelism: 3, retries: 0 } as const;
  world.put({ mode, template: template({ restart: never }) });
  world.run(20_000, () => {
    for (const { id, nodeId, result } of world.running()) {
      if (nodeId !== "n2" || result !== undefined) continue;
      world.setStatus(id, { phase: "failed", startFailures: 1, message: "no such device" });
    }
  });
  const [service] = world.state.services.values();
  t.match(service?.runs?.at(-1), { state: "succeeded" });
});
