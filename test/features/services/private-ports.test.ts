import t from "tap";
import { planOpenPorts } from "../../../src/features/firewall/open-ports.ts";
import { explainUrl } from "../../../src/features/ingress/ingress-handlers.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { AllowList } from "../../../src/model/spec/network/allow-list.ts";
import { serviceKeyOf } from "../../../src/model/state/index.ts";
import { exposureOf } from "../../../src/model/state/network/exposure.ts";
import { findClients } from "../../../src/model/state/network/port-clients.ts";
import { planRoutes } from "../../../src/proxy/index.ts";
import { parseValid } from "../../compose/parse.ts";
import { KubeHarness } from "../kubernetes/harness.ts";

const internal = { default: { internal: true } };

/** Deploys a service, and returns the warnings. */
async function deploy(api: KubeHarness, web: object, networks?: object): Promise<string> {
  const file = { name: "shop", services: { web: { image: "web:1", ...web } }, networks };
  const specs = parseValid(JSON.stringify(file)).services;
  const command = { kind: "put_services", specs, nowMs: api.cluster.now } as const;
  const outcome = await api.deps.submit(command, { author: "local", signal: api.deps.signal });
  if ("message" in outcome) throw new Error(outcome.message);
  api.cluster.run(10);
  api.sync();
  return (outcome.warnings ?? []).join("\n");
}

function listPrivatePorts(api: KubeHarness): readonly number[] {
  const { publishedPorts } = planRoutes(api.deps.facts());
  return publishedPorts.filter(({ allow }) => allow !== undefined).map(({ port }) => port);
}

t.test("only the deploy that makes a port private says so, and how to open it", async (t) => {
  await using api = await KubeHarness.start();
  const web = { ports: ["15432:5432", "8080:80"] };
  t.match(await deploy(api, web), /^Port 15432.* leads to PostgreSQL.* `0.0.0.0:15432:5432`\.$/);
  t.strictSame(listPrivatePorts(api), [15_432]);
  t.equal(await deploy(api, web), "");
});

t.test("a restricted route makes only the port of its own target private", async (t) => {
  await using api = await KubeHarness.start();
  const route = { host: "web.test", port: 80, allow: ["192.0.2.0/24"] };
  await deploy(api, { ports: ["9000:80", "0.0.0.0:9001:80", "2222:22"], "x-ingress": [route] });
  t.strictSame(listPrivatePorts(api), [9000]);
});

t.test("the proxy's own ports are closed beside a route with only a password", async (t) => {
  await using api = await KubeHarness.start();
  const routes = [{ host: "web.test", port: 80, basic_auth: [`ann:{SHA}${"A".repeat(27)}=`] }];
  await deploy(api, { ports: ["80:80", "443:8443"], "x-ingress": routes });
  const listPorts = () => planRoutes(api.deps.facts()).publishedPorts.map(({ port }) => port);
  t.strictSame(listPorts(), [], "a tunnel's clients have a private address");
  const { notes } = explainUrl(api.deps.facts(), new URL("http://other.test/"));
  t.match(notes[0], "port 80 of shop/web is closed");
  const warnings = await deploy(api, { ports: ["0.0.0.0:80:80", "443:8443"], "x-ingress": routes });
  t.strictSame(listPorts(), [80]);
  t.match(warnings, /port 80 .* bypasses/);
});

t.test("a port that the proxy was moved to is closed beside a password too", async (t) => {
  await using api = await KubeHarness.start();
  const routes = [{ host: "web.test", port: 80, basic_auth: [`ann:{SHA}${"A".repeat(27)}=`] }];
  await deploy(api, { ports: ["8080:80", "8443:80", "9000:80"], "x-ingress": routes });
  const inputs = { ...api.deps.facts(), clusterPort: 7946, httpPort: 8080, httpsPort: 8443 };
  t.strictSame(
    planRoutes(inputs).publishedPorts.map(({ port }) => port),
    [9000],
  );
  const ofService = planOpenPorts(inputs).filter(({ purpose }) => purpose === "shop/web");
  t.strictSame(
    ofService.map(({ first }) => first),
    [9000],
  );
});

t.test("a public port stays public when a rollback restores its earlier target", async (t) => {
  await using api = await KubeHarness.start();
  await deploy(api, { ports: ["0.0.0.0:15432:5432"] });
  await deploy(api, { image: "web:2", ports: ["0.0.0.0:15432:6432"] });
  api.cluster.submit({ kind: "roll_back_service", service: serviceKey("shop", "web"), nowMs: 0 });
  api.sync();
  t.equal(api.cluster.state.services.get(serviceKey("shop", "web"))?.spec.ports[0]?.target, 5432);
  t.strictSame(listPrivatePorts(api), []);
});

t.test("a service with only internal networks publishes nothing", async (t) => {
  await using api = await KubeHarness.start({ nodes: ["n1"] });
  const ports = ["0.0.0.0:8080:80", { target: 81, published: 8081, mode: "host" }];
  await deploy(api, { ports }, internal);
  const table = planRoutes(api.deps.facts());
  t.strictSame(table.publishedPorts, []);
  t.strictSame(table.names?.privatePorts, [{ protocol: "tcp", port: 8081, allow: [] }]);
});

t.test("the node's firewall opens a private port only to private networks", async (t) => {
  await using api = await KubeHarness.start();
  await deploy(api, { ports: ["5432:5432", "8080:80"] });
  const inputs = { ...api.deps.facts(), clusterPort: 7946, httpPort: 80, httpsPort: 443 };
  const sourcesOf = (port: number) =>
    planOpenPorts(inputs).find(({ first }) => first === port)?.sources;
  t.ok(sourcesOf(5432)?.includes("10.0.0.0/8"));
  t.equal(sourcesOf(8080), undefined);
});

t.test("in the range of Tailscale and carrier NAT, only nodes reach a private port", async (t) => {
  await using api = await KubeHarness.start({ nodes: ["n1"] });
  await deploy(api, { ports: ["5432:5432", "100.64.0.1:15432:5432"] });
  const { state } = api.cluster;
  const nodes = new Map(
    [...state.nodes].map(([id, node]) => [id, { ...node, address: "100.64.0.1:7946" }]),
  );
  const service = state.services.get(serviceKey("shop", "web"));
  assert(service !== undefined, "web is deployed");
  const node = { state: { ...state, nodes } };
  const admitted = exposureOf(state, serviceKeyOf(service.spec)).ports.map((exposed) => {
    const { port } = exposed;
    const clients = new AllowList(findClients(node, exposed) ?? ["0.0.0.0/0"]);
    return [port.published, ["100.64.0.1", "100.64.0.9"].filter((each) => clients.has(each))];
  });
  t.strictSame(Object.fromEntries(admitted), {
    5432: ["100.64.0.1"],
    15432: ["100.64.0.1", "100.64.0.9"],
  });
});
