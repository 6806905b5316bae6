// Settings are refused if requests would get another result without them.

import t from "tap";
import { KubeHarness } from "../harness.ts";
import { backendOf, ingress, manifest, refusedFields, rule, storeUnchecked } from "./fixture.ts";

const nginx = "nginx.ingress.kubernetes.io";
const traefik = "traefik.ingress.kubernetes.io";
const alb = "alb.ingress.kubernetes.io";
const hashBy = "nginx.ingress.kubernetes.io/upstream-hash-by";
const rewriteTarget = "nginx.ingress.kubernetes.io/rewrite-target";

function gateway(gatewayClassName: string, port: number, labels = {}) {
  const spec = { gatewayClassName, listeners: [{ name: "web", port, protocol: "HTTP" }] };
  return manifest("gateway.networking.k8s.io/v1", "Gateway", "edge", spec, { labels });
}

function site(ingressClassName: string | undefined, annotations: object, path = "/docs") {
  return ingress("web", { ingressClassName, rules: [rule("shop.test", path, "a")] }, annotations);
}

t.test("a listener is refused if its routes would be served on another port", async (t) => {
  await using kube = await KubeHarness.start();
  const refusal = await kube.tryApply(gateway("skein", 8000));
  t.strictSame(refusedFields(refusal), ["spec.listeners[0].port"]);
  t.match(refusal.body.message, "Write 80");
  t.match(await kube.tryApply(gateway("traefik", 8000)), { status: 201, warnings: /^$/ });
});

t.test("a stored listener keeps its port, with an alert", async (t) => {
  await using kube = await KubeHarness.start();
  t.match(
    await storeUnchecked(kube, gateway("skein", 80), gateway("skein", 9000)),
    "no port of its own, such as 9000",
  );
  t.equal((await kube.tryApply(gateway("skein", 9000, { tier: "edge" }))).status, 200);
});

t.test("an annotation that chooses the path or pod is refused", async (t) => {
  await using kube = await KubeHarness.start();
  for (const [ingressClass, key, value] of [
    ["nginx", hashBy, "$arg_document"],
    ["haproxy", "haproxy.org/path-rewrite", "/public/\\1"],
    ["kong", "konghq.com/strip-path", "true"],
    [undefined, "nginx.org/rewrites", "serviceName=a rewrite=/public"],
  ] as const) {
    const refusal = await kube.tryApply(site(ingressClass, { [key]: value }));
    t.strictSame(refusedFields(refusal), [`metadata.annotations[${key}]`], key);
  }
});

t.test("such an annotation is accepted where it would change nothing", async (t) => {
  await using kube = await KubeHarness.start();
  const strip = { "konghq.com/strip-path": "true" };
  for (const [name, object] of Object.entries({
    "another controller's class": site("nginx", strip),
    "no prefix to strip": site("kong", strip, "/"),
    "the same path": site(undefined, { "haproxy.org/path-rewrite": "/" }, "/"),
    "turned off": site("kong", { "konghq.com/strip-path": "false" }),
    "beside a rewrite that works": site(undefined, { ...strip, [rewriteTarget]: "/" }),
  }))
    t.strictSame(refusedFields(await kube.tryApply(object)), [], name);
});

t.test("a stored annotation stays, with an alert", async (t) => {
  await using kube = await KubeHarness.start();
  t.match(
    await storeUnchecked(kube, site("nginx", {}), site("nginx", { [hashBy]: "$uri" })),
    hashBy,
  );
  t.equal((await kube.tryApply(site("nginx", { [hashBy]: "$uri" }, "/wiki"))).status, 200);
});

const unsupported = [
  ["nginx", `${nginx}/server-alias`, "shop.test, store.test"],
  ["nginx", `${nginx}/from-to-www-redirect`, "true"],
  ["nginx", `${nginx}/custom-headers`, "default/headers"],
  ["nginx", `${nginx}/custom-http-errors`, "404,503"],
  ["nginx", `${nginx}/default-backend`, "errors"],
  ["nginx", `${nginx}/mirror-target`, "http://copy.test$request_uri"],
  ["nginx", `${nginx}/proxy-cookie-path`, "/ /docs"],
  ["nginx", `${nginx}/limit-connections`, "10"],
  ["nginx", `${nginx}/permanent-redirect-code`, "302"],
  ["kong", "konghq.com/methods", "POST"],
  ["kong", "konghq.com/headers.x-tenant", "shop"],
  ["kong", "konghq.com/host-aliases", "store.test"],
  ["kong", "konghq.com/protocols", "https"],
  ["haproxy", "haproxy.org/request-redirect", "store.test"],
  ["alb", `${alb}/ssl-redirect`, "443"],
  ["alb", `${alb}/backend-protocol`, "HTTPS"],
  ["traefik", `${traefik}/router.pathmatcher`, "Path"],
  ["higress", `${nginx}/server-alias`, "store.test"],
  ["haproxy", "haproxy.org/cors-enable", "true"],
  ["haproxy", "haproxy.org/request-set-header", "X-Tenant shop"],
  ["haproxy", "ingress.kubernetes.io/server-alias", "store.test"],
  ["apisix", "k8s.apisix.apache.org/enable-cors", "true"],
  ["azure-application-gateway", "appgw.ingress.kubernetes.io/rewrite-rule-set", "shop"],
  ["alb", `${alb}/transforms.a`, '[{"type":"url-rewrite"}]'],
  ["alb", `${alb}/conditions.a`, '[{"field":"http-header"}]'],
  ["traefik", `${traefik}/rewrite-target`, "/"],
  ["traefik", `${traefik}/rule-type`, "PathPrefixStrip"],
  ["traefik", `${traefik}/rule-type`, "ReplacePath"],
  ["traefik", "traefik.frontend.rule.type", "PathStrip"],
  ["traefik", `${traefik}/request-modifier`, "AddPrefix: /v1"],
  ["traefik", `${traefik}/redirect-regex`, "^http://shop.test/(.*)"],
  ["traefik", `${traefik}/redirect-entry-point`, "https"],
] as const;

t.test("an annotation that changes results is refused, or an alert if it is stored", async (t) => {
  await using kube = await KubeHarness.start();
  for (const [ingressClass, key, value] of unsupported) {
    const object = site(ingressClass, { [key]: value });
    t.strictSame(refusedFields(await kube.tryApply(object)), [`metadata.annotations[${key}]`], key);
    t.match(await storeUnchecked(kube, site(ingressClass, {}), object), key);
    await kube.delete("Ingress", "web");
  }
});

t.test("an annotation is refused once another part of the Ingress gives it effect", async (t) => {
  await using kube = await KubeHarness.start();
  const to = `${nginx}/proxy-redirect-to`;
  const redirects = site("nginx", { [`${nginx}/proxy-redirect-from`]: "/", [to]: "/docs/" });
  t.strictSame(refusedFields(await kube.tryApply(redirects)), [`metadata.annotations[${to}]`]);
  const typo = `${nginx}/cors-allow-origins`;
  const cors = site("nginx", { [`${nginx}/enable-cors`]: "true", [typo]: "https://shop.test" });
  t.strictSame(refusedFields(await kube.tryApply(cors)), [`metadata.annotations[${typo}]`]);
  const action = `${alb}/actions.moved`;
  const defaultBackend = backendOf("moved", { name: "use-annotation" });
  const moved = ingress("web", { defaultBackend }, { [action]: '{"type":"redirect"}' });
  t.strictSame(refusedFields(await kube.tryApply(moved)), [`metadata.annotations[${action}]`]);
});

t.test("an annotation without effect on its controller is no refusal and no alert", async (t) => {
  await using kube = await KubeHarness.start();
  for (const [ingressClass, annotations, path] of [
    ["nginx", { [`${nginx}/server-alias`]: "shop.test" }],
    ["nginx", { [`${nginx}/from-to-www-redirect`]: "false" }],
    ["nginx", { [`${nginx}/limit-connections`]: "0" }],
    ["nginx", { [`${nginx}/proxy-cookie-domain`]: "off" }],
    ["nginx", { [`${nginx}/proxy-redirect-to`]: "/docs/" }],
    ["nginx", { [`${nginx}/enable-rewrite-log`]: "true", [`${nginx}/cors-enable`]: "true" }],
    ["nginx", { [`${traefik}/rule-type`]: "PathPrefixStrip", [`${alb}/transforms.a`]: "[{}]" }],
    ["alb", { [`${nginx}/custom-http-errors`]: "404", [`${alb}/actions.unused`]: "{}" }],
    ["traefik", { "ingress.kubernetes.io/rewrite-target": "/" }],
    ["traefik", { [`${traefik}/rule-type`]: "PathPrefix" }],
    ["traefik", { [`${traefik}/router.pathmatcher`]: "PathPrefix" }],
    ["kong", { "konghq.com/protocols": "http,https" }],
    ["alb", { [`${alb}/ssl-redirect`]: "443", [`${nginx}/force-ssl-redirect`]: "true" }],
    ["alb", { [`${alb}/backend-protocol`]: "HTTP" }],
    ["traefik", { [`${traefik}/rule-type`]: "PathPrefixStrip" }, "/"],
    ["traefik", { [`${traefik}/redirect-permanent`]: "true" }],
    [
      "traefik",
      { [`${traefik}/redirect-entry-point`]: "https", [`${nginx}/force-ssl-redirect`]: "true" },
    ],
    [undefined, { "haproxy.org/cors-enable": "true", [`${nginx}/enable-cors`]: "true" }],
    [undefined, { "example.com/rewrite": "/v1" }],
  ] as const) {
    const { status, warnings } = await kube.tryApply(site(ingressClass, annotations, path));
    t.equal(status, 201, JSON.stringify(annotations));
    t.notMatch(warnings, "will not work");
    await kube.delete("Ingress", "web");
  }
});
