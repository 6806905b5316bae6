import t from "tap";
import { serviceKey } from "../../../../src/lib/index.ts";
import { KubeHarness } from "../harness.ts";
import { template, workload } from "../workloads/manifests.ts";

t.test(
  "an ordered update replaces an unready pod that keeps a higher ordinal from returning",
  async (t) => {
    await using api = await KubeHarness.start();
    const { cluster } = api;
    const key = serviceKey("default", "web");
    const deploy = (image: string) =>
      api.apply(workload("StatefulSet", { replicas: 2, template: template({ image }) }));
    await deploy("web:1");
    api.run();
    await deploy("web:2");
    cluster.plan();
    for (const { id } of cluster.running(key)) cluster.setStatus(id, { health: "unhealthy" });
    api.run();
    t.strictSame(
      cluster.serving(key).map(({ revision }) => revision),
      [2, 2],
    );
  },
);
