import t from "tap";
import { serviceKey } from "../../src/lib/index.ts";
import type { Service } from "../../src/model/state/index.ts";
import { planOwner } from "../../src/proxy/plan-owner.ts";
import { findChanges } from "../../src/proxy/route-changes.ts";
import { KubeHarness } from "../features/kubernetes/harness.ts";
import { toServices } from "../parity/workload.ts";

t.test("a service at zero replicas keeps its share of a weighted HTTPRoute", async (t) => {
  await using api = await KubeHarness.start();
  const { cluster } = api;
  const key = serviceKey("default", "web");
  const specs = toServices({
    service: { ports: ["9000:80"], "x-autoscale": { min: 0, max: 2, concurrency: 9 } },
  });
  cluster.submit({ kind: "put_services", specs, nowMs: 0 });
  const scaling = { replicas: 0, index: cluster.state.index };
  const asleep = { ...cluster.state.services.get(key), scaling } as Service;
  cluster.state = { ...cluster.state, services: new Map([[key, asleep]]) };
  api.sync();
  const before = api.deps.facts();
  await api.apply(`
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge}
spec: {gatewayClassName: skein, listeners: [{name: http, port: 80, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: split}
spec:
  parentRefs: [{name: edge}]
  hostnames: [a.test]
  rules: [{backendRefs: [{name: web, port: 80}, {name: other, port: 80}]}]
`);
  const after = api.deps.facts();
  t.notOk(planOwner(before, key)?.metered?.isAsleep);
  t.ok(planOwner(after, key)?.metered?.isAsleep);
  t.ok(findChanges(before, after).services.has(key), "the route makes the planner look again");
});
