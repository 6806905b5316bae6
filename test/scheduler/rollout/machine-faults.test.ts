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

/** Three machines, of which some start nothing of the second revision. */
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

t.test("what one machine cannot start runs on another, and the update ends", async (t) => {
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
    "which machine it is, and why",
  );
});

t.test("what two machines refuse and none has started is taken back", async (t) => {
  const { rollout, now } = updated({ refusing: ["n1", "n2", "n3"] });
  t.equal(rollout, "rolled_back");
  t.equal(now.length, 3);
});

t.test("a machine that cannot start its part of a global service holds up no other", async (t) => {
  const { rollout, now } = updated({ refusing: ["n1"], mode: { kind: "global" } });
  t.equal(rollout, "normal");
  t.strictSame(now.toSorted(), ["n1 1", "n2 2", "n3 2"], "and keeps what it has");
});

t.test("a job loses no attempt by a machine that starts nothing", async (t) => {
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
