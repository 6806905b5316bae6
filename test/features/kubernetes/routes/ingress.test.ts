import t from "tap";
import { explainUrl } from "../../../../src/features/ingress/ingress-handlers.ts";
import { serviceKey } from "../../../../src/lib/index.ts";
import { listRulesOf } from "../../../../src/model/state/routes/backends.ts";
import { defined } from "../../../proxy/discovery/discovery-fixture.ts";
import { KubeHarness } from "../harness.ts";
import { application, backendOf, ingress, refusedFields, rule, startRoutes } from "./fixture.ts";

const nginx = (settings: object) =>
  Object.fromEntries(
    Object.entries(settings).map(([key, value]) => [`nginx.ingress.kubernetes.io/${key}`, value]),
  );

t.test(
  "an Ingress routes by host, wildcard, prefix and exact path, then to its default",
  async (t) => {
    const { kube, expect } = await startRoutes(t);
    const rules = [
      rule("x.test", "/api/", "a"),
      rule("x.test", "/api", "b", "Exact"),
      rule("x.test", "/", "b", "Exact"),
      rule("*.w.test", "/", "b"),
      rule("", "/any", "a"),
    ];
    await kube.apply(ingress("web", { rules }));
    await expect({
      "x.test/api?q": "b /api?q",
      "x.test/%61pi": "b /api",
      "x.test/api/": "a /api/",
      "x.test/api/v1": "a /api/v1",
      "x.test/apis": "404",
      "x.test/": "b /",
      "x.test/any": "a /any",
      "one.w.test/any": "b /any",
      "two.one.w.test/": "404",
      "w.test/": "404",
      "127.0.0.1/any/thing": "a /any/thing",
    });
    await kube.apply(ingress("web", { rules, defaultBackend: backendOf("c", { name: "web" }) }));
    await expect({ "x.test/apis": "c /apis", "w.test/": "c /", "x.test/any": "a /any" });
    await kube.apply(ingress("later", { rules: [rule("", "/", "a")] }));
    await expect({ "w.test/": "a /" });
    await kube.delete("Ingress", "later");
    await kube.delete("Ingress", "web");
    await expect({ "x.test/api": "404" });
  },
);

t.test("a route answers 503 while its Service or port is missing", async (t) => {
  const { kube, expect } = await startRoutes(t);
  await kube.apply(
    ingress("web", {
      rules: [rule("x.test", "/a", "a")],
      defaultBackend: backendOf("b", { number: 81 }),
    }),
  );
  await expect({ "x.test/a": "a /a", "x.test/": "503" });
  await kube.delete("Service", "a");
  await expect({ "x.test/a": "503" });
  await kube.apply(...application("a").slice(1));
  await expect({ "x.test/a": "a /a" });
});

t.test("a Compose service in the namespace can be a backend", async (t) => {
  const { kube, expect } = await startRoutes(t, ({ cluster }) =>
    cluster.put({ namespace: "default", name: "old" }),
  );
  await kube.apply(ingress("web", { defaultBackend: backendOf("old", { number: 8080 }) }));
  await expect({ "x.test/": "old /" });
  kube.cluster.submit({ kind: "remove_services", services: [serviceKey("default", "old")] });
  await expect({ "x.test/": "503" });
});

t.test("of two Ingresses for one path, the older serves until it is deleted", async (t) => {
  const { kube, expect } = await startRoutes(t);
  await kube.apply(ingress("old", { rules: [rule("x.test", "/", "b")] }));
  kube.cluster.now += 1;
  const { warnings } = await kube.tryApply(ingress("new", { rules: [rule("x.test", "/", "a")] }));
  t.match(warnings, "also routes x.test/");
  await expect({ "x.test/": "b /" });
  await kube.delete("Ingress", "old");
  await expect({ "x.test/": "a /" });
});

t.test("ingress-nginx's rewrites and redirects keep their meaning", async (t) => {
  const { kube, get } = await startRoutes(t);
  const cases = [
    ["/app(/|$)(.*)", { "rewrite-target": "/$2" }, "/app/x/y?q", "a /x/y?q"],
    ["/app(/|$)(.*)", { "rewrite-target": "/$2" }, "/app", "a /"],
    ["/app/?(.*)", { "rewrite-target": "/v1/$1" }, "/app/x", "a /v1/x"],
    ["/(.*)", { "rewrite-target": "/$1" }, "/x", "a /x"],
    ["/app", { "rewrite-target": "/" }, "/app/x?q", "a /?q"],
    ["/", { "rewrite-target": "/" }, "/x", "a /x"],
    ["/*", {}, "/x", "a /x"],
    ["/", { "app-root": "/ui" }, "/", "302 /ui"],
    ["/", { "app-root": "/ui" }, "/ui", "a /ui"],
    ["/", { "permanent-redirect": "https://y.test" }, "/x", "301 https://y.test"],
    ["/", { "temporal-redirect": "https://y.test$request_uri" }, "/x", "302 https://y.test/x"],
  ] as const;
  for (const [path, settings, target, answer] of cases) {
    await kube.apply(
      ingress(
        "web",
        { rules: [rule("x.test", path, "a", "ImplementationSpecific")] },
        nginx(settings),
      ),
    );
    t.equal(await get(`x.test${target}`), answer, `${path} ${JSON.stringify(settings)}`);
  }
});

t.test("annotations for limits, affinity and gRPC become route options", async (t) => {
  const { kube, plan } = await startRoutes(t);
  const settings = {
    "proxy-body-size": "8m",
    "enable-access-log": "true",
    "limit-rps": "2",
    affinity: "cookie",
    "backend-protocol": "GRPC",
  };
  const { warnings } = await kube.tryApply(
    ingress("web", { rules: [rule("x.test", "/", "a")] }, nginx(settings)),
  );
  t.equal(warnings, "");
  t.hasStrict(plan().hostRoutes[0], {
    options: { maxBodyBytes: 8 << 20, logsAccess: true, rateLimit: { requests: 2, perMs: 1_000 } },
    backend: { isH2c: true, balancing: { affinity: "cookie" } },
  });
});

t.test("a protection that would not hold is refused, and a hint warns", async (t) => {
  await using kube = await KubeHarness.start();
  const apply = (annotations: object) =>
    kube.tryApply(ingress("web", { rules: [rule("x.test", "/", "a")] }, annotations));
  const refused = {
    ...nginx({
      "auth-type": "basic",
      "denylist-source-range": "10.0.0.0/8",
      "server-snippet": "deny all;",
      "backend-protocol": "HTTPS",
      "limit-rps": "many",
      "upstream-vhost": "a\r\nb",
    }),
    "traefik.ingress.kubernetes.io/router.middlewares": "auth@file",
    "haproxy.org/allow-list": "10.0.0.0/8",
    "konghq.com/plugins": "key",
  };
  for (const [key, value] of Object.entries(refused))
    t.strictSame(refusedFields(await apply({ [key]: value })), [`metadata.annotations[${key}]`]);
  for (const [key, value] of Object.entries({
    ...nginx({ "proxy-buffering": "on", "enable-global-auth": "false" }),
    "cert-manager.io/issuer": "x",
  }))
    t.match(await apply({ [key]: value }), { body: { kind: "Ingress" }, warnings: key });
  t.equal((await apply({ "example.com/author": "me" })).warnings, "");
});

t.test("an invalid or unsupported Ingress is refused with its field", async (t) => {
  await using kube = await KubeHarness.start();
  const at = "spec.rules[0].http.paths[0]";
  const cases = [
    [{}, "spec"],
    [{ rules: [rule("10.0.0.1", "/", "a")] }, "spec.rules[0].host"],
    [{ rules: [rule("a.*.test", "/", "a")] }, "spec.rules[0].host"],
    [{ rules: [rule("x.test", "/a/../b", "a")] }, `${at}.path`],
    [{ rules: [rule("x.test", "/(a|b)", "a", "ImplementationSpecific")] }, `${at}.path`],
    [{ rules: [rule("x.test", "/", "a", "Regex")] }, `${at}.pathType`],
    [{ defaultBackend: backendOf("a", {}) }, "spec.defaultBackend"],
    [
      { defaultBackend: { resource: { kind: "Bucket", name: "a" } } },
      "spec.defaultBackend.resource",
    ],
  ] as const;
  for (const [spec, field] of cases)
    t.strictSame(refusedFields(await kube.tryApply(ingress("web", spec))), [field]);
});

t.test("native views show an Ingress, and its status has the nodes' addresses", async (t) => {
  const { kube } = await startRoutes(t);
  const { status } = await kube.apply(
    ingress("web", { rules: [rule("x.test", "/", "a"), rule("x.test", "/", "gone", "Exact")] }),
  );
  t.equal(status.loadBalancer.ingress.length, 1);
  const explain = (path: string) =>
    explainUrl(kube.deps.facts(), new URL(`http://x.test${path}`))
      .routes.map(({ outcome }) => outcome)
      .join();
  t.equal(explain("/x"), "goes to default/a:8080 as /x");
  t.match(explain("/"), /^gets 503: the Service default\/gone/);
  const { state } = kube.cluster;
  const countRules = (name: string) =>
    listRulesOf(state, defined(state.services.get(serviceKey("default", name)))).length;
  t.strictSame(["a", "b"].map(countRules), [1, 0]);
});
