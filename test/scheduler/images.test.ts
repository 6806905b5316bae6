import t from "tap";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { all, World, web } from "./world.ts";

/** Where an update has to stop the old task first, its node fetches the image before. */

const next = template({ image: "web:2" });
const stopFirst: Partial<ServiceSpec> = {
  update: { ...serviceSpec().update, order: "stop-first", failureAction: "rollback" },
};
const port = { target: 80, published: 8080, protocol: "tcp", mode: "host", appProtocol: "auto" };
const hostPorts = [port as never];

for (const [what, spec, image] of [
  ["an update that stops first", stopFirst, template()],
  ["one of a service on every node", { ...stopFirst, mode: { kind: "global" } }, template()],
  ["one whose tasks cannot share a host port", {}, template({ hostPorts })],
] as const) {
  t.test(`${what} stops nothing before the new image is there`, (t) => {
    let isThere = false;
    const world = new World(["n1", "n2", "n3"], { imageOf: () => ({ isThere, failures: 0 }) });
    world.put({ ...spec, template: image });
    world.run(10_000);
    world.put({ ...spec, template: { ...image, image: next.image } });
    world.run(60_000, () => t.equal(world.serving().length, 3));
    const [why] = world.lastPlan.explanations.get(web) ?? [];
    t.match(why, {
      cause: "waiting_for_stop",
      message: /is updated when n\d has fetched web:2\.$/,
    });
    isThere = true;
    world.run(60_000, () => t.ok(world.serving().length >= 2));
    t.strictSame(
      world.serving().map(({ revision }) => revision),
      [2, 2, 2],
    );
    t.end();
  });
}

t.test("an image that cannot be fetched takes the update back, and nothing was stopped", (t) => {
  let failures = 1;
  const imageOf = () => ({ isThere: false, failures, message: "no such image" });
  const world = new World(["n1", "n2", "n3"], { imageOf });
  world.put(stopFirst);
  world.run(10_000);
  const before = world.running();
  world.put({ ...stopFirst, template: next });
  world.run(5_000);
  const [why] = world.lastPlan.explanations.get(web) ?? [];
  t.match(why, {
    cause: "waiting_for_dependency",
    message: /n1 cannot fetch web:2: no such image$/,
  });
  t.equal(world.state.services.get(web)?.rollout, "normal", "it is tried again");
  failures = 3;
  world.run(5_000);
  t.match(world.state.services.get(web), { rollout: "rolled_back", revision: 3 });
  t.strictSame(world.running(), before);
  t.end();
});

t.test("a place that was emptied gets its new task where the image is", (t) => {
  const world = new World(["n1", "n2"]);
  const spec = { ...stopFirst, mode: { kind: "replicated", replicas: 2 } } as const;
  world.put(spec);
  world.run(10_000);
  const nodes = () => world.running().map(({ slot, nodeId }) => [slot, nodeId]);
  const before = nodes();
  // It has nothing yet, so that it would be the first choice.
  world.join("n3");
  world.put({ ...spec, template: next });
  world.run(60_000);
  t.strictSame(nodes(), before);
  t.ok(all(world.running(), ({ revision }) => revision === 2));
  t.end();
});
