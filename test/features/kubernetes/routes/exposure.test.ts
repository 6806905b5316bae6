// Neither a refusal, a deletion nor an older manifest serves a restricted path to everyone.

import t from "tap";
import { explainUrl } from "../../../../src/features/ingress/ingress-handlers.ts";
import { encodeDocument } from "../../../../src/features/kubernetes/io/body-codec.ts";
import {
  exportObjects,
  toRestoreCommand,
} from "../../../../src/model/state/objects/object-backup.ts";
import { SyncedCluster } from "../../../automation/gitops/sync/synced-cluster.ts";
import { KubeHarness } from "../harness.ts";
import { causesOf, inspectObjects } from "../inspect.ts";
import { ingress, manifest, namespace, refusedFields, rule, startRoutes } from "./fixture.ts";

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

t.test("a placeholder is an alert, and lasts until its path has a route", async (t) => {
  const { kube, expect } = await startRoutes(t);
  await kube.apply(site);
  const { status, warnings } = await kube.tryApply(admin(middleware));
  t.equal(status, 422);
  t.match(warnings, "delete the Ingress default/admin.closed");
  await inspectObjects(kube);
  t.match(
    causesOf(kube, "setting_ignored")["ingress/default/admin.closed"],
    /is a placeholder .* was refused/,
  );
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

t.test("a restricted path that moves back is not said to be closed", async (t) => {
  const { kube, expect } = await startRoutes(t);
  await kube.apply(
    site,
    admin(office),
    admin(office, { rules: [rule("shop.test", "/other", "a")] }),
  );
  const { warnings } = await kube.tryApply(admin(office));
  t.match(warnings, "requests for shop.test/other get 503");
  await expect({ "shop.test/admin": "403", "shop.test/other": "503" });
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
  const moved = admin(office, { rules: [rule("new.test", "/admin", "a")] }, "shop/admin");
  const blog = ingress("shop/blog", { rules: [rule("blog.test", "/", "a")] });
  for (const files of [
    [web, blog],
    [web, moved],
  ]) {
    await t.rejects(shop.sync(files), /shop.test\/admin is restricted.* the Ingress shop\/admin/);
    t.same(shop.objects, ["Ingress/admin", "Ingress/web"], "the commit changes nothing");
  }
  await shop.sync([web, admin({ ...office, ...confirmed }, {}, "shop/admin")]);
  await shop.sync([web]);
  t.same(shop.objects, ["Ingress/web"], "once it is confirmed");
  await shop.sync([web, admin(office, {}, "shop/admin")]);
  await shop.sync([web, admin(office, {}, "shop/renamed")]);
  await shop.sync([
    ingress("shop/web", { rules: [rule("new.test", "/", "a")] }),
    { ...moved, metadata: { ...moved.metadata, name: "renamed" } },
  ]);
  t.same(shop.objects, ["Ingress/renamed", "Ingress/web"], "both may move to another host");
  await shop.sync([blog]);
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
