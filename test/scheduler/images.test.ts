import t from "tap";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { all, World, web } from "./world.ts";

/** Before an update stops the old task first, its node prefetches the new image. */

const next = template({ image: "web:2" });
const stopFirst: Partial<ServiceSpec> = {
  update: { ...serviceSpec().update, order: "stop-first", failureAction: "rollback" },
};
const port = { target: 80, published: 8080, protocol: "tcp", mode: "host", appProtocol: "auto" };
const hostPorts = [port as never];

for (const [what, spec, image] of [
  ["a stop-first update", stopFirst, template()],
  [
    "a stop-first update of a global service",
    { ...stopFirst, mode: { kind: "global" } },
    template(),
  ],
  ["an update with a static host port", {}, template({ hostPorts })],
] as const) {
  t.test(`${what} stops nothing until the new image is pulled`, (t) => {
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

t.test("an image that cannot be pulled rolls the update back without stopping any task", (t) => {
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
  t.equal(world.state.services.get(web)?.rollout, "normal", "the pull is retried");
  failures = 3;
  world.run(5_000);
  t.match(world.state.services.get(web), { rollout: "rolled_back", revision: 3 });
  t.strictSame(world.running(), before);
  t.end();
});

t.test("an emptied slot is refilled on the node that prefetched the image", (t) => {
  const world = new World(["n1", "n2"]);
  const spec = { ...stopFirst, mode: { kind: "replicated", replicas: 2 } } as const;
  world.put(spec);
  world.run(10_000);
  const nodes = () => world.running().map(({ slot, nodeId }) => [slot, nodeId]);
  const before = nodes();
  // An empty node would otherwise be the first choice.
  world.join("n3");
  world.put({ ...spec, template: next });
  world.run(60_000);
  t.strictSame(nodes(), before);
  t.ok(all(world.running(), ({ revision }) => revision === 2));
  t.end();
});
