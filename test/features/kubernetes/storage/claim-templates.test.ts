import t from "tap";
import { serviceKey } from "../../../../src/lib/index.ts";
import { KubeHarness } from "../harness.ts";
import { patch } from "../workloads/manifests.ts";
import { statefulSet } from "./manifests.ts";

t.test("labelling a stopped StatefulSet keeps the claims that its autoscaler added", async (t) => {
  await using api = await KubeHarness.start();
  const set = statefulSet("db", {
    spec: { persistentVolumeClaimRetentionPolicy: { whenScaled: "Delete" } },
  });
  await api.apply(set, {
    apiVersion: "autoscaling/v2",
    kind: "HorizontalPodAutoscaler",
    metadata: { name: "db" },
    spec: {
      scaleTargetRef: { apiVersion: "apps/v1", kind: "StatefulSet", name: "db" },
      maxReplicas: 3,
    },
  });
  const service = serviceKey("default", "db");
  const basedOn = api.cluster.state.index;
  api.cluster.submit({ kind: "autoscale_service", service, basedOn, replicas: 3, reason: "Load." });
  api.cluster.submit({ kind: "steer_service", service, action: "stop", nowMs: 0 });
  t.equal((await patch(api, set, { metadata: { labels: { a: "b" } } })).status, 200);
  t.equal((await api.list("PersistentVolumeClaim")).length, 3);
});
