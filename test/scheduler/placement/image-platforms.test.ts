import t from "tap";
import { proposeChange } from "../../../src/features/services/review/proposed-change.ts";
import { reviewPlatforms } from "../../../src/features/services/review/review-platforms.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { FakeCluster, web } from "../fake-cluster.ts";

const imageFor = (arch: string) =>
  template({ image: `web:${arch}`, platformImages: { [`linux/${arch}`]: `web:${arch}` } });

/** n1 and n2 are amd64, and n3 is arm64. No prefetch of an image ever ends. */
function mixedCluster() {
  const cluster = new FakeCluster(["n1", "n2", "n3"], {
    imageOf: () => ({ isThere: false, failures: 0 }),
  });
  cluster.setPlatform("n3", { os: "linux", arch: "arm64" });
  return cluster;
}

t.test("tasks run only on the platforms of their image", async (t) => {
  for (const mode of [{ kind: "replicated", replicas: 2 }, { kind: "global" }] as const) {
    const cluster = mixedCluster();
    cluster.put({ mode, template: imageFor("amd64") });
    cluster.run(10_000);
    t.strictSame(new Set(cluster.serving().map(({ nodeId }) => nodeId)), new Set(["n1", "n2"]));
  }
});

t.test("a replica without a node of its platform says why", async (t) => {
  const cluster = mixedCluster();
  cluster.put({ template: imageFor("riscv64") });
  cluster.run(10_000);
  t.match(
    JSON.stringify(cluster.lastPlan.explanations.get(web)),
    "the image is for linux/riscv64 (the node is amd64)",
  );
});

for (const [order, minServing] of [
  ["start-first", 3],
  ["stop-first", 2],
] as const) {
  t.test(`a ${order} update to another platform moves one replica at a time`, async (t) => {
    const cluster = mixedCluster();
    const settings: Partial<ServiceSpec> = { update: { ...serviceSpec().update, order } };
    cluster.put({ ...settings, template: imageFor("amd64") });
    cluster.run(10_000);
    cluster.put({ ...settings, template: imageFor("arm64") });
    let fewest = Number.POSITIVE_INFINITY;
    cluster.run(120_000, () => {
      fewest = Math.min(fewest, cluster.serving().length);
    });
    t.equal(fewest, minServing);
    t.strictSame(
      cluster.serving().map(({ nodeId }) => nodeId),
      ["n3", "n3", "n3"],
    );
  });
}

t.test("an update to another platform ends the global tasks that it does not fit", async (t) => {
  const cluster = mixedCluster();
  cluster.put({ mode: { kind: "global" }, template: imageFor("amd64") });
  cluster.run(10_000);
  cluster.put({ mode: { kind: "global" }, template: imageFor("arm64") });
  cluster.run(60_000);
  t.strictSame(
    cluster.serving().map(({ nodeId }) => nodeId),
    ["n3"],
  );
});

t.test(
  "an image that does not fit the node of the data is refused, and stops nothing",
  async (t) => {
    const cluster = mixedCluster();
    const mounts = [
      { kind: "volume" as const, source: "shop_data", target: "/data", readOnly: false },
    ];
    const withData = (arch: string) =>
      serviceSpec({
        mode: { kind: "replicated", replicas: 1 },
        update: { ...serviceSpec().update, order: "stop-first" },
        template: { ...imageFor(arch), mounts },
      });
    cluster.put(withData("arm64"));
    cluster.run(10_000);
    const command = { kind: "put_services", specs: [withData("amd64")], nowMs: 0 } as const;
    const change = proposeChange(cluster, [command], { author: "", isDryRun: false });
    t.match(reviewPlatforms(change)[0], { kind: "error", message: /its data shop_data is on n3/ });
    // kubectl's writes only get a warning.
    cluster.submit(command);
    cluster.run(60_000);
    t.strictSame(
      cluster.serving().map(({ revision }) => revision),
      [1],
    );
  },
);
