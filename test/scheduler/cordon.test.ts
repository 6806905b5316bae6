import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { FakeCluster } from "./fake-cluster.ts";

t.test("a stop-first update keeps a task that only its cordoned node could replace", async (t) => {
  const cluster = new FakeCluster(["n1"]);
  const update = { ...serviceSpec().update, order: "stop-first" } as const;
  const deploy = (image: string, isCordoned: boolean) => {
    cluster.submit({ kind: "cordon_node", nodeId: nodeId("n1"), isCordoned });
    cluster.put({
      mode: { kind: "replicated", replicas: 1 },
      update,
      template: template({ image }),
    });
    cluster.run(10_000);
    return cluster.serving().map(({ revision }) => revision);
  };
  t.strictSame([deploy("a", false), deploy("b", true), deploy("b", false)], [[1], [1], [2]]);
});
