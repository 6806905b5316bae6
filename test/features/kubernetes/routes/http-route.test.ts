import t from "tap";
import { randomBelow, seededRandom } from "../../../../src/lib/index.ts";
import { activeRules } from "../../../../src/model/state/routes/active-rules.ts";
import { type Document, KubeHarness } from "../harness.ts";
import { manifest, namespace, refusedFields, startRoutes } from "./fixture.ts";

const api = "gateway.networking.k8s.io/v1";
const to = (name: string, more: object = {}) => ({ name, port: 80, ...more });
const at = (value: string, type?: string) => [{ path: { type, value } }];
const http = { name: "http", port: 80, protocol: "HTTP" };
const redirect = (requestRedirect: object) => [{ type: "RequestRedirect", requestRedirect }];
const rewrite = (urlRewrite: object) => [{ type: "URLRewrite", urlRewrite }];
const edit = (requestHeaderModifier: object) => [
  { type: "RequestHeaderModifier", requestHeaderModifier },
];

function route(rules: readonly object[], more: object = {}, name = "web") {
  return manifest(api, "HTTPRoute", name, {
    parentRefs: [{ name: "edge" }],
    hostnames: ["x.test"],
    rules,
    ...more,
  });
}

function gateway(path: string, ...listeners: readonly object[]) {
  return manifest(api, "Gateway", path, { gatewayClassName: "skein", listeners });
}

t.test("an HTTPRoute rewrites and redirects by path", async (t) => {
  const { kube, expect } = await startRoutes(t);
  const prefix = { type: "ReplacePrefixMatch", replacePrefixMatch: "/v2" };
  const full = { type: "ReplaceFullPath", replaceFullPath: "/index" };
  await kube.apply(
    gateway("edge", http),
    route([
      { backendRefs: [to("a")] },
      { matches: at("/one", "Exact"), backendRefs: [to("b")] },
      { matches: at("/prefix"), filters: rewrite({ path: prefix }), backendRefs: [to("b")] },
      { matches: at("/full"), filters: rewrite({ path: full }), backendRefs: [to("b")] },
      { matches: at("/moved"), filters: redirect({ path: prefix, statusCode: 308 }) },
      { matches: at("/away"), filters: redirect({ hostname: "y.test", port: 81 }) },
      { matches: at("/secure"), filters: redirect({ scheme: "https", statusCode: 301 }) },
      { matches: at("/loop"), filters: redirect({ scheme: "http" }) },
      { matches: at("/none") },
    ]),
  );
  await expect({
    "x.test/one": "b /one",
    "x.test/one/": "a /one/",
    "x.test/prefix/x?q": "b /v2/x?q",
    "x.test/full/x?q": "b /index?q",
    "x.test:8080/moved/x": "308 http://x.test:8080/v2/x",
    "x.test/away/x?q": "302 http://y.test:81/away/x?q",
    "x.test:8080/secure": "301 https://x.test/secure",
    "x.test/loop": "404",
    "x.test/none": "503",
  });
});

t.test("backends share requests by weight, and weight 0 gets none", async (t) => {
  const { kube, get } = await startRoutes(t);
  await kube.apply(
    gateway("edge", http),
    route([
      {
        backendRefs: [
          to("a", { weight: 750_000 }),
          to("b", { weight: 250_000 }),
          to("c", { weight: 0 }),
        ],
      },
    ]),
  );
  const answers: string[] = [];
  for (let i = 0; i < 40; i++) answers.push(await get("x.test/"));
  t.strictSame(new Set(answers), new Set(["a /", "b /"]));
  t.ok(Math.abs(answers.filter((each) => each === "a /").length - 30) <= 2);
});

t.test("filters set, add and remove headers, whose values viewers do not see", async (t) => {
  const { kube, send, plan } = await startRoutes(t);
  const filters = [
    ...edit({
      set: [{ name: "A", value: "rule" }],
      add: [{ name: "B", value: "private" }],
      remove: ["C"],
    }),
    ...rewrite({ hostname: "inner.test" }),
    {
      type: "ResponseHeaderModifier",
      responseHeaderModifier: { add: [{ name: "D", value: "4" }] },
    },
  ];
  const backendRefs = [to("a", { filters: edit({ set: [{ name: "a", value: "backend" }] }) })];
  await kube.apply(gateway("edge", http));
  const stored = await kube.apply(
    route([{ filters, backendRefs, timeouts: { request: "1m30s", backendRequest: "0s" } }]),
  );
  const { headers } = await send("x.test/", { headers: { a: "1", b: "2", c: "3" } });
  const { a, b, c, host } = JSON.parse(`${headers["x-seen"]}`);
  t.strictSame(
    [a, b, c, host, headers["d"]],
    ["backend", "2, private", undefined, "inner.test", "4"],
  );
  t.equal(plan().hostRoutes[0]?.options?.timeoutMs, 90_000);
  const { body } = await kube.request("GET", kube.pathOf(stored), {
    token: kube.createToken({ role: "viewer" }),
  });
  t.equal(body.kind, "HTTPRoute");
  t.notMatch(JSON.stringify(body), "private");
});

t.test("a Gateway decides which routes attach, and the status says why", async (t) => {
  const { kube, get } = await startRoutes(t);
  const parentRefs = [{ name: "edge", namespace: "infra", sectionName: "http" }];
  await kube.apply(
    namespace("infra"),
    route([{ backendRefs: [to("a"), to("gone")] }], { parentRefs }),
  );
  const all = { namespaces: { from: "All" } };
  const selected = { namespaces: { from: "Selector", selector: { matchLabels: { edge: "yes" } } } };
  const steps = [
    [gateway("infra/edge", http), "NotAllowedByListeners"],
    [gateway("infra/edge", { ...http, name: "other", allowedRoutes: all }), "NoMatchingParent"],
    [
      gateway("infra/edge", { ...http, hostname: "y.test", allowedRoutes: all }),
      "NoMatchingListenerHostname",
    ],
    [gateway("infra/edge", { ...http, hostname: "*.test", allowedRoutes: all }), "Accepted"],
    [gateway("infra/edge", { ...http, allowedRoutes: selected }), "NotAllowedByListeners"],
    [namespace("default", { edge: "yes" }), "Accepted"],
  ] as const;
  for (const [object, reason] of steps) {
    await kube.apply(object);
    const { conditions } = (await kube.get("HTTPRoute", "web")).status.parents[0];
    const { attachedRoutes } = (await kube.get("Gateway", "edge", "infra")).status.listeners[0];
    t.strictSame(
      conditions.map((each: Document) => each.reason),
      [reason, "BackendNotFound"],
    );
    t.strictSame(
      [await get("x.test/"), attachedRoutes],
      reason === "Accepted" ? ["a /", 1] : ["404", 0],
    );
  }
});

t.test(
  "a route inherits host and certificate from its listener, beside a redirect to HTTPS",
  async (t) => {
    await using kube = await KubeHarness.start();
    const https = {
      name: "https",
      port: 443,
      protocol: "HTTPS",
      hostname: "x.test",
      tls: { certificateRefs: [{ name: "cert" }] },
    };
    const on = (sectionName: string) => ({ parentRefs: [{ name: "edge", sectionName }] });
    await kube.apply(
      route([{ filters: redirect({ scheme: "https" }) }], on("http"), "redirect"),
      route([{ backendRefs: [to("a")] }], { ...on("https"), hostnames: [] }),
      gateway("edge", http, https),
    );
    const rules = activeRules(kube.cluster.state);
    t.equal(rules.size, 1);
    t.hasStrict(rules.get("x.test/"), {
      object: { name: "web" },
      https: { redirects: true },
      tlsSecret: { name: "cert" },
    });
  },
);

t.test("a route of an HTTPS listener is never served over plain HTTP", async (t) => {
  const { kube, send } = await startRoutes(t);
  const https = { name: "https", port: 443, protocol: "HTTPS", tls: {} };
  const inClass = (gatewayClassName: string) =>
    manifest(api, "Gateway", "edge", { gatewayClassName, listeners: [https] });
  const web = route([{ backendRefs: [to("a")] }], {
    parentRefs: [{ name: "edge", sectionName: "https" }],
  });
  const writes = [
    web,
    route([{ filters: redirect({ scheme: "https" }) }], {}, "redirect"),
    gateway("edge", https),
    gateway("edge", http, https),
    gateway("edge", http),
    gateway("edge", http, { ...https, hostname: "y.test" }),
    gateway("edge", { ...https, tls: { certificateRefs: [{ name: "missing" }] } }),
    gateway("edge", { ...https, protocol: "TCP" }),
    inClass("traefik"),
    inClass("undecided"),
  ];
  const random = seededRandom(1);
  const statuses = new Set<number | undefined>();
  for (let step = 0; step < 120; step += 1) {
    const object = writes[randomBelow(random, writes.length)] ?? web;
    if (random.next() < 0.25) await kube.request("DELETE", kube.pathOf(object));
    else await kube.tryApply(object);
    statuses.add((await send("x.test/")).status);
  }
  t.notOk(statuses.has(200));
  t.ok(statuses.has(403) && statuses.has(404), "the route is tried with and without a listener");
  await kube.request("DELETE", kube.pathOf(gateway("edge")));
  await kube.apply(gateway("edge", https), web);
  const headers = { "x-forwarded-proto": "https" };
  t.has(await send("x.test/", { headers }), { status: 200 }, "a proxy in front may end TLS");
});

t.test("matches and filters that the proxy lacks are refused with their field", async (t) => {
  await using kube = await KubeHarness.start();
  const cases = [
    [{ matches: [{ method: "GET" }] }, "matches[0].method"],
    [{ matches: [{ headers: [{ name: "a", value: "b" }] }] }, "matches[0].headers"],
    [{ matches: at("/a", "RegularExpression") }, "matches[0].path.type"],
    [
      { filters: [{ type: "ExtensionRef", extensionRef: { group: "a", kind: "B", name: "c" } }] },
      "filters[0].extensionRef",
    ],
    [{ filters: [{ type: "URLRewrite" }] }, "filters[0]"],
    [
      { filters: edit({ set: [{ name: "Content-Length", value: "1" }] }) },
      "filters[0].requestHeaderModifier",
    ],
    [{ filters: redirect({ hostname: "a\r\nb" }) }, "filters[0].requestRedirect"],
    [{ backendRefs: [to("a", { namespace: "other" })] }, "backendRefs[0]"],
    [{ backendRefs: [{ name: "a" }] }, "backendRefs[0].port"],
    [{ timeouts: { request: "soon" } }, "timeouts.request"],
  ] as const;
  for (const [rule, field] of cases)
    t.strictSame(refusedFields(await kube.tryApply(route([rule]))), [`spec.rules[0].${field}`]);
  t.strictSame(refusedFields(await kube.tryApply(gateway("edge", { ...http, protocol: "TCP" }))), [
    "spec.listeners[0].protocol",
  ]);
});

t.test("an object written as v1beta1 is read as v1, and the class skein exists", async (t) => {
  await using kube = await KubeHarness.start();
  t.equal(
    (await kube.apply({ ...route([{}]), apiVersion: `${api}beta1` })).apiVersion,
    `${api}beta1`,
  );
  t.equal((await kube.get("HTTPRoute", "web")).apiVersion, api);
  t.equal((await kube.get("GatewayClass", "skein")).status.conditions[0].status, "True");
  t.equal((await kube.list("IngressClass")).length, 1);
});

t.test("an annotation turns on the access log of every rule and backend", async (t) => {
  const { kube, plan } = await startRoutes(t);
  const annotated = (value: string) => ({
    ...route([
      { backendRefs: [to("a"), to("b")] },
      { matches: at("/away"), filters: redirect({ hostname: "y.test" }) },
    ]),
    metadata: { ...route([]).metadata, annotations: { "skein.internal/access-log": value } },
  });
  const countLogged = () => plan().hostRoutes.filter(({ options }) => options?.logsAccess).length;
  await kube.apply(gateway("edge", http), annotated("true"));
  t.equal(countLogged(), 3);
  await t.rejects(kube.apply(annotated("yes")), /access-log.*Unsupported value/);
  await kube.apply(annotated("false"));
  t.equal(countLogged(), 0);
});
