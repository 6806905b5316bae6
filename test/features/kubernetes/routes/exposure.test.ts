// Neither a refusal, a deletion nor an older manifest serves a restricted path to everyone.

import t, { type Test } from "tap";
import { explainUrl } from "../../../../src/features/ingress/ingress-handlers.ts";
import { encodeDocument } from "../../../../src/features/kubernetes/io/body-codec.ts";
import { listLimitedPorts } from "../../../../src/model/state/network/private-ports.ts";
import {
  exportObjects,
  toRestoreCommand,
} from "../../../../src/model/state/objects/object-backup.ts";
import { SyncedCluster } from "../../../automation/gitops/sync/synced-cluster.ts";
import { KubeHarness } from "../harness.ts";
import { causesOf, inspectObjects } from "../inspect.ts";
import {
  application,
  backendOf,
  ingress,
  manifest,
  namespace,
  refusedFields,
  rule,
  startRoutes,
} from "./fixture.ts";

const gatewayApi = "gateway.networking.k8s.io/v1";
const nginx = "nginx.ingress.kubernetes.io";
const office = { [`${nginx}/allowlist-source-range`]: "10.0.0.0/8" };
const middleware = { "traefik.ingress.kubernetes.io/router.middlewares": "sso@file" };
const confirmed = { "skein.internal/public": "true" };
const site = ingress("web", { rules: [rule("shop.test", "/", "a")] });

function admin(annotations: object, spec: object = {}, name = "admin") {
  return ingress(name, { rules: [rule("shop.test", "/admin", "a")], ...spec }, annotations);
}

function adminRoute(annotations: object, { parent = "edge", filters = [] as object[] } = {}) {
  const matches = [{ path: { value: "/admin" } }];
  const rules = [{ matches, filters, backendRefs: [{ name: "a", port: 80 }] }];
  const spec = { parentRefs: [{ name: parent }], hostnames: ["shop.test"], rules };
  return manifest(gatewayApi, "HTTPRoute", "admin", spec, { annotations });
}

function gateway(gatewayClassName: string, protocol: string, annotations = {}) {
  const spec = { gatewayClassName, listeners: [{ name: "web", port: 80, protocol }] };
  return manifest(gatewayApi, "Gateway", "edge", spec, { annotations });
}

async function listNames(kube: KubeHarness, kind = "Ingress", within?: string) {
  return (await kube.list(kind, within)).map(({ metadata }) => metadata.name);
}

t.test("the path of a refused restricted route is closed, in either order", async (t) => {
  const { kube, get } = await startRoutes(t);
  const pattern = rule("shop.test", "/(admin|metrics)/.*", "a", "ImplementationSpecific");
  const extensionRef = { group: "traefik.io", kind: "Middleware", name: "sso" };
  const refusals = {
    "a middleware": admin(middleware),
    "a mistyped key": admin({ [`${nginx}/allowlist-source-rnage`]: "10.0.0.0/8" }),
    "a mistyped value": admin({ [`${nginx}/allowlist-source-range`]: "10.0.0/8" }),
    "a private class": admin({}, { ingressClassName: "internal" }),
    "an unknown field": admin(office, { tsl: [] }),
    "an exact path": admin(middleware, { rules: [rule("shop.test", "/admin", "a", "Exact")] }),
    "a pattern": admin(office, { rules: [pattern] }),
    "an annotated HTTPRoute": adminRoute(office),
    "a private Gateway": adminRoute({}, { parent: "internal" }),
    "a filter": adminRoute({}, { filters: [{ type: "ExtensionRef", extensionRef }] }),
  };
  for (const [name, refused] of Object.entries(refusals)) {
    for (const file of [
      [site, refused],
      [refused, site],
    ]) {
      for (const object of file) await kube.tryApply(object);
      const answers = [
        await get("shop.test/"),
        await get("shop.test/admin"),
        await get("shop.test/ADMIN"),
      ];
      // An undecided class is no refusal: the route itself admits nobody.
      t.same(answers, ["a /", name.startsWith("a private") ? "403" : "503", "400"], name);
      for (const object of file) await kube.request("DELETE", kube.pathOf(object));
      t.same(await listNames(kube), [], "deleting the file leaves nothing");
    }
  }
});

const balancer = manifest("v1", "Service", "lb", {
  type: "LoadBalancer",
  selector: { app: "a" },
  ports: [{ port: 8088, targetPort: 8080 }],
});

async function startBalancer(t: Test) {
  const { kube, plan } = await startRoutes(t);
  await kube.apply(balancer);
  const isLimited = () =>
    plan().publishedPorts.find(({ port }) => port === 8088)?.allow !== undefined;
  return { kube, isLimited };
}

t.test(
  "a published port stays private when its restricted route no longer leads there",
  async (t) => {
    const changes: Record<string, (kube: KubeHarness) => ReturnType<KubeHarness["request"]>> = {
      "a deletion": (kube) => kube.request("DELETE", kube.pathOf(admin(office))),
      "another backend": (kube) =>
        kube.tryApply(admin(office, { rules: [rule("shop.test", "/admin", "b")] })),
      "a deleted backend": (kube) =>
        kube.request("DELETE", "/api/v1/namespaces/default/services/a"),
    };
    for (const [name, change] of Object.entries(changes)) {
      const { kube, isLimited } = await startBalancer(t);
      await kube.apply(admin(office));
      t.match((await change(kube)).warnings, "stay closed to the public", name);
      await kube.apply(ingress("blog", { rules: [rule("blog.test", "/", "b")] }));
      await kube.delete("Ingress", "blog");
      t.ok(isLimited(), name);
      const placeholder = (await listNames(kube)).find((each) => each.endsWith(".closed"));
      const { warnings } = await kube.request("DELETE", kube.pathOf(admin({}, {}, placeholder)));
      t.match(warnings, "Port 8088/tcp of Service default/lb is no longer private");
      t.notOk(isLimited());
    }
  },
);

t.test("a balancer stays private while its workload is replaced", async (t) => {
  const { kube, isLimited } = await startBalancer(t);
  await kube.apply(admin(office));
  await kube.delete("Ingress", "admin");
  await kube.delete("Pod", "a");
  kube.run();
  await kube.apply(...application("a"));
  t.ok(isLimited());
});

t.test("a host port stays private until its pod is deleted", async (t) => {
  const ports = [{ name: "http", containerPort: 8080, hostPort: 8088 }];
  const containers = [{ name: "main", image: "web:1", ports }];
  const names = { Ingress: "admin", Service: "a" };
  for (const kinds of [
    ["Ingress", "Service"],
    ["Service", "Ingress"],
  ] as const) {
    await using kube = await KubeHarness.start();
    await kube.apply(...application("a", { containers }), admin(office));
    for (const kind of kinds) {
      await kube.delete(kind, names[kind]);
      const { state } = kube.cluster;
      const limited = [...state.services.values()].flatMap((each) => listLimitedPorts(state, each));
      t.equal(limited.length, 1, `without its ${kind}`);
    }
    await kube.delete("Pod", "a");
    t.same(await listNames(kube), []);
  }
});

t.test(
  "a host port that returns without its Ingress stays private, also in a restore",
  async (t) => {
    const deployment = (hostPort?: number) => {
      const ports = [{ name: "http", containerPort: 8080, hostPort }];
      const spec = { containers: [{ name: "main", image: "web:1", ports }] };
      const labels = { app: "a" };
      const template = { metadata: { labels }, spec };
      return manifest("apps/v1", "Deployment", "a", {
        selector: { matchLabels: labels },
        template,
      });
    };
    await using kube = await KubeHarness.start();
    await kube.apply(deployment(8088), ...application("a").slice(1), admin(office));
    kube.run();
    await kube.apply(deployment());
    await kube.delete("Ingress", "admin");
    await kube.apply(deployment(8088));
    await using restored = await KubeHarness.start();
    for (const saved of exportObjects(kube.cluster.state))
      restored.cluster.submit(toRestoreCommand(restored.cluster.state, saved, 0));
    for (const { state } of [kube.cluster, restored.cluster])
      t.equal(
        [...state.services.values()].flatMap((each) => listLimitedPorts(state, each)).length,
        1,
      );
  },
);

t.test("a backend that returns ends its placeholder", async (t) => {
  const { kube } = await startBalancer(t);
  await kube.apply(admin(office, {}, "a"));
  await kube.delete("Service", "a");
  t.same(await listNames(kube), ["a", "service.a.closed"]);
  await kube.apply(...application("a"));
  t.same(await listNames(kube), ["a"]);
});

t.test("a restricted route with a wrong port keeps each port of its pods private", async (t) => {
  const { kube, isLimited } = await startBalancer(t);
  const backend = { service: { name: "a", port: { number: 8080 } } };
  await kube.apply(admin(office, { rules: undefined, defaultBackend: backend }));
  t.ok(isLimited());
});

t.test("a placeholder lasts only while it keeps a port private", async (t) => {
  const ends: Record<string, (kube: KubeHarness) => Promise<unknown>> = {
    "a new route": (kube) => kube.apply(admin(office, {}, "renamed")),
    "no balancer": (kube) => kube.delete("Service", "lb"),
    "a confirmation": (kube) =>
      kube.apply({ ...balancer, metadata: { ...balancer.metadata, annotations: confirmed } }),
  };
  for (const [name, end] of Object.entries(ends)) {
    const { kube, isLimited } = await startBalancer(t);
    await kube.apply(site, admin(office));
    await kube.delete("Ingress", "admin");
    await kube.delete("Ingress", "web");
    t.ok(isLimited(), "after the broader route has gone too");
    await end(kube);
    t.notOk((await listNames(kube)).includes("admin.closed"), name);
  }
});

t.test("a published port does not lead around a placeholder", async (t) => {
  const { kube, isLimited } = await startBalancer(t);
  const pattern = rule("shop.test", "/v[0-9]+/.*", "a", "ImplementationSpecific");
  const onlyDefault = admin(middleware, { rules: undefined, defaultBackend: backendOf("a") });
  for (const refused of [
    admin(middleware),
    adminRoute(office),
    admin(office, { rules: [pattern] }),
    onlyDefault,
  ]) {
    t.notOk(isLimited());
    await kube.tryApply(refused);
    t.ok(isLimited(), refused.kind);
    const body = await kube.get("Ingress", "admin.closed");
    body.metadata.labels.team = "shop";
    t.has(await kube.request("PUT", kube.pathOf(body), { body }), { status: 200 });
    t.ok(isLimited(), "after an edit of the placeholder");
    await kube.delete("Ingress", "admin.closed");
  }
  await kube.tryApply(onlyDefault);
  await kube.apply(site);
  t.ok(isLimited(), "after the rest of the manifest");
  await kube.apply(admin(office));
  t.same(await listNames(kube), ["admin", "web"]);
  await kube.delete("Ingress", "admin");
  t.ok(isLimited(), "after a removal");
});

t.test("a placeholder is an alert, and lasts until its path has a route", async (t) => {
  const { kube, expect } = await startRoutes(t);
  await kube.apply(site);
  const { status, warnings } = await kube.tryApply(admin(middleware));
  t.equal(status, 422);
  t.match(warnings, "delete the Ingress default/admin.closed");
  await inspectObjects(kube);
  t.match(causesOf(kube, "setting_ignored")["ingress/default/admin.closed"], "was refused");
  const { routes } = explainUrl(kube.deps.facts(), new URL("http://shop.test/admin"));
  t.match(routes[0]?.outcome, "its restricted route was refused");

  const edited = await kube.get("Ingress", "admin.closed");
  edited.metadata.labels.team = "shop";
  t.has(await kube.request("PUT", kube.pathOf(edited), { body: edited }), { status: 200 });
  await expect({ "shop.test/admin": "503" });
  await kube.apply(admin(office));
  await expect({ "shop.test/admin": "403" });
  t.same(await listNames(kube), ["admin", "web"]);
});

t.test("a dry run, an open route, a routed path and a foreign host close nothing", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(site, namespace("blog"));
  const token = kube.createToken({ role: "deploy", namespaces: ["blog"] });
  const responses = [
    await kube.tryApply(admin(middleware), { query: "dryRun=All" }),
    await kube.tryApply(admin({ [`${nginx}/canary`]: "true" })),
    await kube.tryApply(ingress("web", site.spec, middleware)),
    await kube.tryApply(admin(middleware, {}, "blog/admin"), { token }),
  ];
  t.same(
    responses.map(({ status }) => status),
    [422, 422, 422, 422],
  );
  t.same(await listNames(kube), ["web"]);
  t.same(await listNames(kube, "Ingress", "blog"), []);
});

t.test("a removed restricted path is closed while an open route leads to its pods", async (t) => {
  const { kube, expect } = await startRoutes(t);
  const alias = { selector: { app: "a" }, ports: [{ port: 80, targetPort: "http" }] };
  await kube.apply(site, manifest("v1", "Service", "alias", alias));
  for (const [backend, answer] of [
    ["b", "a /admin"],
    ["alias", "503"],
    ["a", "503"],
  ] as const) {
    await kube.apply(admin(office, { rules: [rule("shop.test", "/admin", backend)] }));
    await kube.delete("Ingress", "admin");
    await expect({ "shop.test/admin": answer });
  }
  await kube.delete("Ingress", "admin.closed");
  await expect({ "shop.test/admin": "a /admin" });

  await kube.apply(admin(office), admin(office, { rules: [rule("new.test", "/admin", "a")] }));
  await expect({ "shop.test/admin": "503" });
  await kube.apply(ingress("web", { rules: [rule("new.test", "/", "a")] }));
  t.same(await listNames(kube), ["admin", "web"], "moving both to another host leaves nothing");
});

t.test("an Ingress keeps its last restriction until opening is confirmed", async (t) => {
  const { kube, expect } = await startRoutes(t);
  const basic = { [`${nginx}/auth-type`]: "basic", [`${nginx}/auth-secret`]: "users" };
  for (const restriction of [basic, { [`${nginx}/auth-url`]: "http://b/" }, office]) {
    await kube.apply(admin(restriction));
    for (const older of [admin({}), admin({}, site.spec)])
      t.match((await kube.tryApply(older)).body.message, "skein.internal/public");
  }
  await kube.apply(admin({}, {}, "renamed"));
  t.has(await kube.request("DELETE", kube.pathOf(admin({}))), { status: 422 });
  await expect({ "shop.test/admin": "403" });
  await kube.apply(admin(confirmed), admin({}));
  await expect({ "shop.test/admin": "a /admin" });
});

t.test("a reverted commit opens no path, and pruning the host leaves nothing", async (t) => {
  await using shop = await SyncedCluster.start();
  const web = ingress("shop/web", site.spec);
  await shop.sync([web, admin(office, {}, "shop/admin")]);
  await t.rejects(shop.sync([web, admin({}, {}, "shop/admin")]), /would open it to everyone/);
  await shop.sync([web]);
  t.same(shop.objects, ["Ingress/admin.closed", "Ingress/web"]);
  await shop.sync([ingress("shop/blog", { rules: [rule("blog.test", "/", "a")] })]);
  t.same(shop.objects, ["Ingress/blog"]);
});

t.test("the routes of a refused Gateway are closed only if it is restricted", async (t) => {
  const { kube, expect } = await startRoutes(t);
  await kube.apply(adminRoute({}));
  t.has(await kube.tryApply(gateway("nginx", "TCP")), { status: 422 });
  await expect({ "shop.test/admin": "404" });
  t.has(await kube.tryApply(gateway("internal", "TCP")), { status: 422 });
  await expect({ "shop.test/admin": "403" });
  await kube.delete("HTTPRoute", "admin");
  t.same(await listNames(kube, "Gateway"), []);

  t.has(await kube.tryApply(gateway("nginx", "HTTP", office)), { status: 422 });
  t.match((await kube.tryApply(adminRoute({}))).warnings, "was refused");
  await expect({ "shop.test/admin": "403" });
  await kube.apply(gateway("nginx", "HTTP"));
  await expect({ "shop.test/admin": "a /admin" });
  t.same(await listNames(kube, "Gateway"), ["edge"]);
});

t.test(
  "a restriction that its kind ignores is refused if new on a route, or else an alert",
  async (t) => {
    await using earlier = await KubeHarness.start();
    await earlier.apply(adminRoute({}));
    for (const annotations of [office, middleware, { "kubernetes.io/ingress.class": "internal" }]) {
      const fields = Object.keys(annotations).map((key) => `metadata.annotations[${key}]`);
      t.same(refusedFields(await earlier.tryApply(adminRoute(annotations))), fields);
    }

    await using kube = await KubeHarness.start();
    for (const saved of exportObjects(earlier.cluster.state)) {
      const object = { ...saved.object, body: encodeDocument(adminRoute(office)) };
      kube.cluster.submit(toRestoreCommand(kube.cluster.state, { ...saved, object }, 0));
    }
    kube.sync();
    const spec = { selector: { app: "a" }, ports: [{ port: 80 }] };
    await kube.apply(
      adminRoute({ ...office, note: "edited" }),
      manifest("v1", "Service", "a", spec, { annotations: middleware }),
    );
    await inspectObjects(kube);
    const causes = Object.values(causesOf(kube, "setting_ignored")).join();
    t.match(causes, "keeps out no client on this HTTPRoute");
    t.match(causes, "keeps out no client on this Service");
  },
);
