import t from "tap";
import { planOpenPorts } from "../../src/features/firewall/open-ports.ts";
import { nodeId, serviceKey } from "../../src/lib/index.ts";
import { Tenant } from "../../src/model/state/admission/tenant.ts";
import { desiredCertificates } from "../../src/model/state/certificates/desired-certificates.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import { planRoutes } from "../../src/proxy/index.ts";
import { mergeHostRoutes, type RoutingInputs } from "../../src/proxy/plan-routes.ts";
import { nothingPlanned, replanRoutes } from "../../src/proxy/route-planner.ts";
import { flattenTable } from "../../src/proxy/table/indexed-table.ts";
import { sourceSpec } from "../automation/gitops/controller/world.ts";
import { web } from "../compose/parse.ts";
import { hasWhole } from "../match-whole.ts";
import { put, stateAfter } from "../model/state/states.ts";

const host = "hooks.shop.test";
const path = "/v1/sources/shop/webhook";
const issuer = "https://issuer.test";
const observations = { members: new Map(), reports: new Map() };
const node = { observations, self: nodeId("n1"), httpPort: 80, httpsPort: 443, webhookPort: 4000 };

function cluster(sources: readonly string[], ingress?: string): ClusterState {
  const services = ingress ? [put({ ingress: web(`x-ingress: [${ingress}]`).ingress })] : [];
  const spec = { ...sourceSpec, webhookHost: host };
  const source = sources.map((name) => ({
    kind: "source" as const,
    name,
    spec,
    generation: 1,
    version: 1,
  }));
  return {
    ...stateAfter(...services),
    https: { issuer, hosts: new Map() },
    automations: { source },
  };
}

t.test("a webhook host gets one exact route, a certificate and open ports", async (t) => {
  const state = cluster(["shop"]);
  const [route, ...others] = planRoutes({ ...node, state }).hostRoutes;
  hasWhole(t, route, {
    host,
    path,
    isExact: true,
    backend: { endpoints: [{ via: { port: 4000 } }] },
  });
  t.strictSame(others, []);
  t.equal(desiredCertificates(state).get(host)?.source, issuer);
  const ports = planOpenPorts({ ...node, state, clusterPort: 7946 });
  t.strictSame(new Set(ports.map(({ first }) => first)), new Set([80, 443, 7946]));
});

t.test("a webhook leaves the TLS of an application's host as it is", async (t) => {
  for (const name of [host, "*.shop.test"]) {
    for (const tls of ["local", "off"]) {
      const rule = `{host: "${name}", port: 80, tls: "${tls}"}`;
      const state = cluster(["shop"], rule);
      t.strictSame(desiredCertificates(state), desiredCertificates(cluster([], rule)), rule);
      const route = planRoutes({ ...node, state }).hostRoutes.find(({ isExact }) => isExact);
      t.equal(route?.hasNoTls ?? false, tls === "off", rule);
    }
  }
});

t.test("a tenant can take neither a webhook's path nor the host of another's source", async (t) => {
  const mayClaim = (namespace: string, name: string, sources: string[]) =>
    new Tenant({ role: "deploy", namespaces: [namespace] }, cluster(sources)).owns({
      kind: "host",
      name,
    });
  t.notOk(mayClaim("blog", host, ["shop"]));
  t.notOk(mayClaim("blog", "*.shop.test", ["shop"]));
  t.notOk(mayClaim("shop", host, ["shop", "blog"]));
  t.ok(mayClaim("shop", host, ["shop"]));
  t.ok(mayClaim("blog", "www.shop.test", ["shop"]));
  const { hostRoutes } = planRoutes({ ...node, state: cluster(["shop"]) });
  const rival = {
    host,
    path,
    isExact: true,
    backend: { service: serviceKey("shop", "web"), endpoints: [] },
  };
  t.strictSame(mergeHostRoutes([rival, ...hostRoutes]), hostRoutes);
});

t.test(
  "replanning follows the sources, the daemon's port and the host's other rules",
  async (t) => {
    const state = cluster(["shop"]);
    const { services } = cluster([], `{host: ${host}, port: 80, tls: "off"}`);
    const steps: RoutingInputs[] = [
      { ...node, state: cluster([]) },
      { ...node, state, webhookPort: undefined },
      { ...node, state },
      { ...node, state: { ...state, services } },
      { ...node, state: { ...state, services, automations: {} } },
    ];
    let planned = nothingPlanned;
    for (const inputs of steps) {
      planned = replanRoutes(planned, inputs).next().value ?? nothingPlanned;
      t.strictSame(
        new Set(flattenTable(planned.table).hostRoutes),
        new Set(planRoutes(inputs).hostRoutes),
      );
    }
  },
);
