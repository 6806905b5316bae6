import t from "tap";
import { detectPolicyAlerts } from "../../../src/features/alerts/policy-alerts.ts";
import { startImageUserRecorder } from "../../../src/features/policy/image-users.ts";
import { randomBelow, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { createNode, digest, put, setPolicy } from "./fixture.ts";

for (const seed of [1, 2, 3, 4, 5]) {
  t.test(
    `alerts for root images converge under leader changes and failing reads (seed ${seed})`,
    async (t) => {
      const random = seededRandom(seed);
      const node = createNode();
      const { state, clock } = node;
      let isFailing = true;
      const lead = () =>
        startImageUserRecorder({
          ...node,
          logger: silentLogger,
          readImageUser: async (image, options) => {
            await clock.sleep(randomBelow(random, 500), options);
            if (isFailing && randomBelow(random, 2) === 0) throw new Error("no node has it");
            return image.startsWith("root") ? "" : "1000";
          },
        });
      let leader = lead();
      for (let step = 0; step < 20; step += 1) {
        const image = `${step % 2 ? "root" : "app"}:${step}${digest}`;
        node.commit(
          put(serviceSpec({ name: `s${randomBelow(random, 6)}`, template: template({ image }) })),
          setPolicy({ requiresNonRoot: true, mode: step % 3 ? "warn" : "enforce" }),
        );
        await clock.advance(randomBelow(random, 3_000));
        if (randomBelow(random, 3) > 0) continue;
        await leader[Symbol.asyncDispose]();
        leader = lead();
      }
      isFailing = false;
      await clock.advance(60_000);
      t.strictSame(
        detectPolicyAlerts({ state: state.get() }).map(({ object }) => object),
        [...state.get().services].flatMap(([key, { spec }]) =>
          spec.template.image.startsWith("root") ? `service/${key}` : [],
        ),
      );
      const { index } = state.get();
      await leader[Symbol.asyncDispose]();
      isFailing = true;
      await using _next = lead();
      await clock.advance(120_000);
      t.equal(state.get().index, index, "a new leader writes nothing");
    },
  );
}
