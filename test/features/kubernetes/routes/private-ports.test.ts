// A port that bypasses a restricted route is private for as long as that route exists.

import t from "tap";
import type { ClusterState } from "../../../../src/model/state/index.ts";
import { listExposures } from "../../../../src/model/state/network/exposure.ts";
import {
  exportObjects,
  toRestoreCommand,
} from "../../../../src/model/state/objects/object-backup.ts";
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
  return listExposures(state)
    .flatMap(({ ports }) => ports.filter(({ limit }) => limit))
    .flatMap(({ port: { published = 0 } }) => (published < 30_000 ? published : []))
    .sort();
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
  "other pod labels": (kube) => kube.apply(deployment("2", { hostPort: undefined }, 10)),
};

for (const [name, lose] of Object.entries(losses)) {
  t.test(`ports are public after ${name}, as on a new cluster`, async (t) => {
    await using kube = await start(admin());
    const plan = createPlanner(kube);
    const findClients = () => plan().publishedPorts.find(({ port }) => port === 8088)?.allow;
    t.ok(findClients());
    await lose(kube);
    kube.run();
    t.same([listPrivate(kube.cluster.state), findClients()], [[], undefined]);
    t.same(listPrivate(await restore(kube)), []);
  });
}

t.test("ports are private while a route leads to an outgoing pod", async (t) => {
  await using kube = await start(admin());
  await kube.apply(deployment("2"));
  t.same(listPrivate(kube.cluster.state), both);
});

t.test("ports are private while a route leads to a relabeled pod", async (t) => {
  await using kube = await start(backend("2"), admin());
  for (const [tier, expected] of [
    ["2", both],
    ["1", []],
  ] as const) {
    const [body] = await kube.list("Pod");
    body.metadata.labels.tier = tier;
    t.has(await kube.request("PUT", kube.pathOf(body), { body }), { status: 200 });
    t.same(listPrivate(kube.cluster.state), expected);
  }
});

t.test("the removal of a route names the ports that it opens", async (t) => {
  await using kube = await start(admin());
  const { warnings } = await kube.request("DELETE", kube.pathOf(admin()));
  t.match(warnings, "Port 8088/tcp of Service default/lb is no longer private");
  t.match(warnings, "Port 8089/tcp of default/a is no longer private");
  t.same(await kube.list("Ingress"), [], "an uninstall leaves nothing");
});

t.test("ports open with their route, and with no other", async (t) => {
  await using kube = await start(admin());
  await kube.apply(ingress("blog", { rules: [rule("blog.test", "/", "a")] }));
  t.same(listPrivate(kube.cluster.state), both);
  const plan = createPlanner(kube);
  plan();
  const { warnings } = await kube.tryApply(admin(confirmed));
  t.match(warnings, "8088/tcp of Service default/lb is no longer");
  t.same(listPrivate(kube.cluster.state), []);
  t.notOk(plan().publishedPorts.some(({ allow }) => allow));
});

t.test("ports that 0.6 kept private for a deleted route open only with a commit", async (t) => {
  await using shop = await SyncedCluster.start();
  const { cluster } = shop.kube;
  cluster.state = { ...cluster.state, rules: 10 };
  const inShop = (...objects: readonly ReturnType<typeof manifest>[]) =>
    objects.map((each) => ({ ...each, metadata: { ...each.metadata, namespace: "shop" } }));
  const files = inShop(deployment(), backend(), balancer());
  await shop.sync([...files, ...inShop(admin())]);
  shop.kube.run();
  await shop.sync(files);
  t.same(listPrivate(cluster.state), both, "during the upgrade");
  t.same(listPrivate(await restore(shop.kube)), both, "in a restore of 0.6");
  cluster.upgrade();
  t.same(shop.drift, []);
  await shop.patch("Deployment", "a", { spec: { replicas: 2 } });
  await shop.sync(files, { corrects: "all" });
  t.same(listPrivate(cluster.state), both, "after an unchanged sync, and scaling");
  t.same(listPrivate(await restore(shop.kube)), both, "in a later restore");
  await shop.sync(inShop(deployment(), backend(), balancer("http")));
  t.same(listPrivate(cluster.state), [8089]);
  await shop.sync(inShop(deployment("2"), backend(), balancer("http")));
  t.same(listPrivate(cluster.state), []);
});

t.test("a route with a wrong port keeps each port private, but only while it exists", async (t) => {
  await using kube = await start(balancer(22), admin());
  t.same(listPrivate(kube.cluster.state), [8089]);
  await kube.apply(deployment("1", { name: "web" }));
  t.same(listPrivate(kube.cluster.state), both);
  await kube.delete("Ingress", "admin");
  t.same(listPrivate(kube.cluster.state), []);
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
    await kube.delete("Ingress", "admin.closed");
    t.same(listPrivate(kube.cluster.state), [], "without its placeholder");
  }
});

t.test("ports open when a refused route is stored without its restriction", async (t) => {
  await using kube = await start();
  await kube.tryApply(admin(middleware));
  await kube.apply(admin({}));
  t.same(listPrivate(kube.cluster.state), []);
  t.equal((await kube.list("Ingress")).length, 1);
});
