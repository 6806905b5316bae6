// A port that bypasses a restricted route stays private until someone opens it on purpose.

import t from "tap";
import { serviceKey } from "../../../../src/lib/index.ts";
import type { ClusterState } from "../../../../src/model/state/index.ts";
import {
  listLimitedFrontendPorts,
  listLimitedPorts,
} from "../../../../src/model/state/network/private-ports.ts";
import {
  exportObjects,
  toRestoreCommand,
} from "../../../../src/model/state/objects/object-backup.ts";
import { recordsOf } from "../../../../src/model/state/objects/stored-object.ts";
import { SyncedCluster } from "../../../automation/gitops/sync/synced-cluster.ts";
import { KubeHarness } from "../harness.ts";
import { backendOf, createPlanner, ingress, manifest, rule } from "./fixture.ts";

const office = { "nginx.ingress.kubernetes.io/allowlist-source-range": "10.0.0.0/8" };
const middleware = { "traefik.ingress.kubernetes.io/router.middlewares": "sso@file" };
const confirmed = { "skein.internal/public": "true" };

function admin(annotations: object = office, spec: object = {}, name = "admin") {
  return ingress(name, { rules: [rule("shop.test", "/admin", "a")], ...spec }, annotations);
}

function deployment(tier = "1", port: object = {}, revisionHistoryLimit = 0) {
  const ports = [{ name: "http", containerPort: 8080, hostPort: 8089, ...port }];
  return manifest("apps/v1", "Deployment", "a", {
    revisionHistoryLimit,
    selector: { matchLabels: { app: "a" } },
    template: {
      metadata: { labels: { app: "a", tier } },
      spec: { containers: [{ name: "main", image: "web:1", ports }] },
    },
  });
}

function backend(tier = "1") {
  const ports = [{ port: 80, targetPort: "http" }];
  return manifest("v1", "Service", "a", { selector: { app: "a", tier }, ports });
}

function balancer(targetPort: number | string = 8080, annotations = {}) {
  const spec = {
    type: "LoadBalancer",
    selector: { app: "a" },
    ports: [{ port: 8088, targetPort }],
  };
  return manifest("v1", "Service", "lb", spec, { annotations });
}

/** Lists the limited ones of the balancer's port and the host port. */
function listPrivate(state: ClusterState) {
  return [
    ...recordsOf(state, "frontend")
      .values()
      .flatMap((each) => listLimitedFrontendPorts(state, each)),
    ...state.services.values().flatMap((each) => listLimitedPorts(state, each)),
  ].flatMap(({ port: { published = 0 } }) => (published < 30_000 ? published : []));
}

async function start(...objects: readonly ReturnType<typeof manifest>[]) {
  const kube = await KubeHarness.start({ nodes: ["n1"] });
  await kube.apply(deployment(), backend(), balancer(), ...objects);
  kube.run();
  return kube;
}

async function restore({ cluster }: KubeHarness) {
  await using restored = await KubeHarness.start();
  for (const saved of exportObjects(cluster.state))
    restored.cluster.submit(toRestoreCommand(restored.cluster.state, saved, 0));
  return restored.cluster.state;
}

const both = [8088, 8089];

const losses: Record<string, (kube: KubeHarness) => Promise<unknown>> = {
  "a deleted route": (kube) => kube.delete("Ingress", "admin"),
  "a deleted backend": (kube) => kube.delete("Service", "a"),
  "another backend": (kube) =>
    kube.apply(admin(office, { rules: [rule("shop.test", "/admin", "b")] })),
  "another selector": (kube) => kube.apply(backend("2")),
  "other pod labels": (kube) => kube.apply(deployment("2")),
  "a renamed port": async (kube) => {
    await kube.apply(balancer("http"));
    await kube.delete("Ingress", "admin");
    await kube.apply(balancer("web"), deployment("1", { name: "web" }));
  },
  "a new target that the pods lack so far": (kube) => kube.apply(balancer("web")),
  "another container port": async (kube) => {
    await kube.delete("Ingress", "admin");
    await kube.apply(balancer(9090), deployment("1", { containerPort: 9090 }));
  },
  "a rollback to other labels": async (kube) => {
    await kube.apply(backend("2"), deployment("2", {}, 1));
    kube.run();
    const service = serviceKey("default", "a");
    kube.cluster.submit({ kind: "roll_back_service", service, nowMs: kube.cluster.now });
    kube.run();
    await kube.apply(deployment("3"));
  },
  "two deletions that pass their checks at the same time": async (kube) => {
    await kube.apply(admin(office, { rules: [rule("other.test", "/", "a")] }, "other"));
    for (const object of recordsOf(kube.cluster.state, "route").values())
      kube.cluster.submit({ kind: "delete_object", object, basedOn: object.version, nowMs: 0 });
    kube.sync();
  },
};

for (const [name, lose] of Object.entries(losses)) {
  t.test(`ports stay private after ${name}, also in a restore`, async (t) => {
    await using kube = await start(admin());
    const plan = createPlanner(kube);
    plan();
    await lose(kube);
    kube.run();
    t.same(listPrivate(kube.cluster.state), both);
    t.ok(plan().publishedPorts.find(({ port }) => port === 8088)?.allow);
    t.same(listPrivate(await restore(kube)), both);
  });
}

t.test("ports stay private when a route has led only to a relabeled pod", async (t) => {
  await using kube = await start(backend("2"), admin());
  t.same(listPrivate(kube.cluster.state), []);
  for (const tier of ["2", "1"]) {
    const [body] = await kube.list("Pod");
    body.metadata.labels.tier = tier;
    t.has(await kube.request("PUT", kube.pathOf(body), { body }), { status: 200 });
    t.same(listPrivate(kube.cluster.state), both);
    t.same(listPrivate(await restore(kube)), both);
  }
});

t.test("a balancer stays private while its workload is replaced", async (t) => {
  for (const targetPort of [8080, "http"]) {
    await using kube = await start(balancer(targetPort), admin());
    await kube.delete("Deployment", "a");
    kube.run();
    await kube.delete("Ingress", "admin");
    await kube.apply(deployment("2"), balancer("http"));
    t.same(listPrivate(kube.cluster.state), [8088]);
  }
});

t.test("a host port that returns without its Ingress stays private", async (t) => {
  await using kube = await start(admin());
  await kube.apply(deployment("1", { hostPort: undefined }, 1));
  await kube.delete("Ingress", "admin");
  await kube.apply(deployment());
  t.same(listPrivate(kube.cluster.state), both);
});

t.test("a commit that removes the route leaves its ports private", async (t) => {
  await using shop = await SyncedCluster.start();
  const files = [deployment(), backend(), balancer(), admin()].map((each) => ({
    ...each,
    metadata: { ...each.metadata, namespace: "shop" },
  }));
  await shop.sync(files);
  shop.kube.run();
  await shop.sync(files.slice(0, -1));
  t.same([shop.objects, shop.drift], [["Deployment/a", "Service/a", "Service/lb"], []]);
  t.same(listPrivate(shop.kube.cluster.state), both);
});

t.test("a removal says how to open the ports, and that opens them", async (t) => {
  await using kube = await start(admin());
  const { warnings } = await kube.request("DELETE", kube.pathOf(admin()));
  t.match(
    warnings,
    /Port 8088\/tcp .* stays private, .* shop.test\/admin .*skein.internal\/public/,
  );
  t.match(warnings, /Port 8089\/tcp .* stays private, .*hostIP: 0.0.0.0/);
  t.same(await kube.list("Ingress"), [], "an uninstall leaves nothing");
  t.match((await kube.tryApply(balancer("http"))).warnings, "stays private");
  await kube.apply(balancer(8080, confirmed), deployment("1", { hostIP: "0.0.0.0" }));
  t.same(listPrivate(kube.cluster.state), []);
  await kube.apply(
    { ...balancer(), spec: { ports: [{ port: 22 }] } },
    deployment("1", { hostPort: undefined }),
  );
  kube.run();
  t.same(listPrivate(kube.cluster.state), []);
  await kube.apply(balancer(), deployment());
  t.same(listPrivate(kube.cluster.state), both, "after a rollback");
});

t.test("ports open with their route, and with no other", async (t) => {
  await using kube = await start(admin());
  await kube.apply(backend("2"), deployment("2"), admin(confirmed));
  t.same(listPrivate(kube.cluster.state), [], "after a change that came in two parts");
  await kube.apply(admin());
  await kube.delete("Ingress", "admin");
  await kube.apply(ingress("blog", { rules: [rule("blog.test", "/", "a")] }));
  t.same(listPrivate(kube.cluster.state), both);
  const plan = createPlanner(kube);
  plan();
  t.match((await kube.tryApply(admin({}))).warnings, "8088/tcp of Service default/lb is no longer");
  t.same(listPrivate(kube.cluster.state), []);
  t.notOk(plan().publishedPorts.some(({ allow }) => allow));
});

t.test("a route with a wrong port keeps each port private, but only while it exists", async (t) => {
  await using kube = await start(balancer(22), admin());
  t.same(listPrivate(kube.cluster.state), [8089]);
  await kube.apply(deployment("1", { name: "web" }));
  t.same(listPrivate(kube.cluster.state), both);
  await kube.delete("Ingress", "admin");
  t.same(listPrivate(kube.cluster.state), [8089]);
});

t.test("a port does not lead around a refused route", async (t) => {
  const pattern = rule("shop.test", "/v[0-9]+/.*", "a", "ImplementationSpecific");
  const rules = [{ backendRefs: [{ name: "a", port: 80 }] }];
  const spec = { parentRefs: [{ name: "edge" }], hostnames: ["shop.test"], rules };
  for (const refused of [
    admin(middleware),
    manifest("gateway.networking.k8s.io/v1", "HTTPRoute", "admin", spec, { annotations: office }),
    admin(office, { rules: [pattern] }),
    admin(middleware, { rules: undefined, defaultBackend: backendOf("a") }),
  ]) {
    await using kube = await start();
    await kube.delete("Service", "lb");
    t.has(await kube.tryApply(refused), { status: 422 });
    const body = await kube.get("Ingress", "admin.closed");
    body.metadata.labels.team = "shop";
    t.has(await kube.request("PUT", kube.pathOf(body), { body }), { status: 200 });
    await kube.apply(ingress("web", { rules: [rule("shop.test", "/x", "b")] }), balancer());
    t.same(listPrivate(kube.cluster.state), both, "after the rest of the manifest");
    await kube.request("DELETE", kube.pathOf(refused));
    t.same(listPrivate(kube.cluster.state), both, "after it is given up");
  }
});

t.test("ports open when a refused route is stored without its restriction", async (t) => {
  await using kube = await start();
  await kube.tryApply(admin(middleware));
  await kube.apply(admin({}));
  t.same(listPrivate(kube.cluster.state), []);
  t.equal((await kube.list("Ingress")).length, 1);
});
