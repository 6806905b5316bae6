// Kubernetes workloads as the native API and its older clients treat them.

import t from "tap";
import { requestedServiceSchema } from "../../../src/api/contract/workloads/services.ts";
import { serviceViews } from "../../../src/api/views/service-views.ts";
import { isManifestService } from "../../../src/client/deploy/orphans.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import { KubeHarness } from "./harness.ts";
import { workload } from "./workloads/manifests.ts";

t.test("Compose neither replaces a workload nor takes it for an orphan", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(workload("Deployment"));
  t.throws(() => kube.cluster.put({ namespace: "default" }), /belongs to the Deployment web/);
  kube.cluster.put({ name: "own", balance: { locality: "zone" } });
  kube.sync();
  const views = serviceViews(kube.deps.facts());
  t.strictSame(
    views.map(({ spec }) => isManifestService(spec)),
    [false, true],
  );
  kube.cluster.submit({ kind: "remove_services", services: [serviceKey("default", "web")] });
  await t.rejects(kube.get("Deployment", "web"), /404/, "removing the service deletes the object");
});

t.test("a pod setting cannot be submitted natively", async (t) => {
  const mounts = [{ kind: "claim" as const, source: "data", target: "/data", readOnly: false }];
  for (const settings of [{ mounts }, { variables: [] }, { pod: { main: "a", others: [] } }]) {
    const spec = serviceSpec({ template: template(settings) });
    t.match(requestedServiceSchema.safeParse(spec).error?.message, /Kubernetes workload/);
  }
});
