import t from "tap";
import type { ClusterFacts } from "../../../src/api/views/service-views.ts";
import { explainUrl } from "../../../src/features/ingress/ingress-handlers.ts";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { type NodeReport, noObservations } from "../../../src/model/state/index.ts";
import { task } from "../../builders.ts";
import { web } from "../../compose/parse.ts";
import { put, stateAfter } from "../../model/state/states.ts";

const spec = web(`
ports: ["8080:80", "127.0.0.1:8081:80"]
x-balance: {max_fails: 7}
x-ingress:
  - {host: "*.bücher.test", sticky: true, app_protocol: h2c, tls: local}
  - {host: shop.test, path: /old, redirect: /new}
  - {host: shop.test, path: /closed, maintenance: true}`);
const facts = {
  self: nodeId("n1"),
  state: stateAfter(put(spec)),
  observations: noObservations,
} as ClusterFacts;
const explain = (url: string) => explainUrl(facts, new URL(url));

t.test("explainUrl describes how a URL is routed, with a remedy", async (t) => {
  const cases: readonly (readonly [url: string, isServed: boolean, explanation: RegExp])[] = [
    ["http://shop.test/%6fld/a?b", true, /redirected to \/new\/a\?b$/],
    ["http://shop.test:81/old", true, /on port 80, not 81/],
    ["http://shop.test/old/..%2f", false, /400/],
    ["http://shop.test/closed", false, /maintenance/],
    ["http://shop.test/", false, /Its paths are: \/closed, \/old/],
    ["http://shpo.test/", false, /Did you mean shop.test/],
    ["http://any.test:8080/", false, /publishes port 8080 and has no ready replica/],
    ["http://localhost:8081/", false, /goes to default\/web, .* port 8081 on 127\.0\.0\.1/],
    ["http://10.0.0.1:8081/", false, /publishes port 8081 only on 127\.0\.0\.1/],
    ["https://shop.test/old", false, /--https-port/],
    ["http://a.bücher.test/", false, /no ready replica.* skein why default\/web/],
  ];
  for (const [url, expected, explanation] of cases) {
    const { isServed, routes, notes } = explain(url);
    t.match([...routes.map(({ outcome }) => outcome), ...notes].join("\n"), explanation, url);
    t.equal(isServed, expected);
  }
});

t.test("a published port is served once a replica is ready", async (t) => {
  const one = task({ id: taskId("t1"), service: serviceKey("default", "web"), nodeId: facts.self });
  const status = { taskId: one.id, phase: "running", health: "none", endpoints: [], hostPorts: [] };
  const reports = new Map([[facts.self, { tasks: [status] } as unknown as NodeReport]]);
  const state = { ...facts.state, tasks: new Map([[one.id, one]]) };
  const ready = { ...facts, state, observations: { ...noObservations, reports } };
  t.equal(explainUrl(ready, new URL("http://any.test:8080/")).isServed, true);
  t.equal(explainUrl(ready, new URL("http://10.0.0.1:8081/")).isServed, false);
});

t.test("a route's keys include its balancing, protocol and TLS settings", async (t) => {
  t.strictSame(explain("http://a.bücher.test/").routes[0]?.keys, {
    tls: "local",
    sticky: true,
    app_protocol: "h2c",
    "x-balance": { max_fails: 7 },
  });
});

t.test("the balancing description includes the defaults", async (t) => {
  t.equal(
    explain("http://a.bücher.test/").routes[0]?.balancing,
    "by cookie, then per connection, then the less loaded of two",
  );
});
