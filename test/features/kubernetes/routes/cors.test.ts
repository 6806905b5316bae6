// The CORS annotations of ingress-nginx, from the API to a response of the proxy.

import t from "tap";
import { findObject } from "../../../../src/model/state/objects/stored-object.ts";
import { KubeHarness } from "../harness.ts";
import { inspectObjects } from "../inspect.ts";
import { ingress, refusedFields, rule, startRoutes, storeUnchecked } from "./fixture.ts";

const prefix = "nginx.ingress.kubernetes.io/";
const name = { kind: "Ingress", namespace: "default", name: "web" };
const allowOrigin = "access-control-allow-origin";

function site(settings: Readonly<Record<string, string>>, path = "/") {
  const annotations = Object.entries({ "enable-cors": "true", ...settings });
  return ingress(
    "web",
    { rules: [rule("api.test", path, "a")] },
    Object.fromEntries(annotations.map(([key, value]) => [prefix + key, value])),
  );
}

const from = (origin: string, method = "GET") => ({
  method,
  headers: { origin, ...(method === "OPTIONS" && { "access-control-request-method": "PUT" }) },
});

t.test("enable-cors has the defaults of ingress-nginx, and reflects no origin", async (t) => {
  const { kube, send } = await startRoutes(t);
  t.match(await kube.tryApply(site({})), { status: 201, warnings: /^$/ });
  const headers = {
    [allowOrigin]: "*",
    "access-control-allow-credentials": "true",
    "access-control-allow-methods": "GET, PUT, POST, DELETE, PATCH, OPTIONS",
    "access-control-allow-headers":
      "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization",
    "access-control-max-age": "1728000",
  };
  t.has(await send("api.test/", from("https://any.test")), { status: 200, headers });
  t.has(await send("api.test/", from("https://any.test", "OPTIONS")), { status: 204, headers });
  await inspectObjects(kube);
  t.equal(findObject(kube.cluster.state, name)?.problems, undefined);

  await kube.apply(site({ "enable-cors": "false", "cors-allow-origin": "*" }));
  t.equal((await send("api.test/", from("https://any.test"))).headers[allowOrigin], undefined);
});

t.test("only a listed origin is allowed, and every response varies by origin", async (t) => {
  const { kube, send } = await startRoutes(t);
  await kube.apply(
    site({
      "cors-allow-origin": "https://shop.test, https://*.shop.test:8443",
      "cors-allow-credentials": "false",
      "cors-allow-methods": "GET,PUT",
      "cors-allow-headers": "X-Token",
      "cors-expose-headers": "ETag",
      "cors-max-age": "60",
    }),
  );
  for (const origin of ["https://shop.test", "https://eu.shop.test:8443"]) {
    const { headers } = await send("api.test/", from(origin));
    t.equal(headers[allowOrigin], origin);
    t.has(headers, {
      "access-control-allow-methods": "GET, PUT",
      "access-control-allow-headers": "X-Token",
      "access-control-expose-headers": "ETag",
      "access-control-max-age": "60",
      vary: "Origin",
    });
    t.equal(headers["access-control-allow-credentials"], undefined);
  }
  for (const origin of [
    "http://shop.test",
    "https://shop.test.other.test",
    "https://shopxtest",
    "https://eu.shop.test",
    "https://a.b.shop.test:8443",
    "null",
    "",
  ]) {
    const response = await send("api.test/", from(origin, "OPTIONS"));
    t.has(response, { status: 200, headers: { vary: "Origin" } }, origin);
    t.equal(response.headers[allowOrigin], undefined, origin);
  }
});

t.test("a preflight precedes the restrictions, which still hold for the request", async (t) => {
  const { kube, send } = await startRoutes(t);
  for (const [status, restriction] of [
    [401, { "auth-type": "basic", "auth-secret": "users" }],
    [403, { "allowlist-source-range": "192.0.2.0/24" }],
  ] as const) {
    await kube.apply(site({ "cors-allow-origin": "https://shop.test", ...restriction }));
    const headers = { [allowOrigin]: "https://shop.test" };
    t.has(await send("api.test/", from("https://shop.test", "OPTIONS")), { status: 204, headers });
    t.has(await send("api.test/", from("https://shop.test")), { status, headers });
    t.equal((await send("api.test/", from("https://other.test", "OPTIONS"))).status, status);
  }
});

t.test("an invalid setting is refused", async (t) => {
  await using kube = await KubeHarness.start();
  for (const [key, value] of Object.entries({
    "cors-allow-origin": "https://shop.test/",
    "cors-allow-headers": "X-A: b",
    "cors-allow-credentials": "no",
    "cors-max-age": "1h",
  }))
    t.strictSame(refusedFields(await kube.tryApply(site({ [key]: value }))), [
      `metadata.annotations[${prefix}${key}]`,
    ]);
});

t.test("stored annotations apply from the first change", async (t) => {
  await using kube = await KubeHarness.start();
  const { cluster } = kube;
  const findRecord = () => findObject(cluster.state, name)?.record;
  t.match(await storeUnchecked(kube, site({ "enable-cors": "false" }), site({})), "without CORS");

  t.notMatch(JSON.stringify(findRecord()), "cors");
  t.match(await kube.tryApply(site({}, "/v2")), { status: 200, warnings: /^$/ });
  t.match(JSON.stringify(findRecord()), "cors");
});

t.test("a stored invalid setting stays without CORS, with an alert", async (t) => {
  await using kube = await KubeHarness.start();
  const invalid = { "cors-allow-origin": "shop.test" };
  t.match(await storeUnchecked(kube, site({ "enable-cors": "false" }), site(invalid)), "write *");
  t.match(await kube.tryApply(site(invalid, "/v1")), { status: 200, warnings: "will not work" });
  t.notMatch(JSON.stringify(findObject(kube.cluster.state, name)?.record), "cors");
});
