import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import { planRoutes } from "../../src/proxy/index.ts";
import { task } from "../builders.ts";
import { web } from "../compose/parse.ts";
import { put, stateAfter } from "../model/state/states.ts";

function service(lines: string, name = "web") {
  const { ports, ingress, template } = web(lines);
  return put({ name, ports, ingress, template });
}

function plan(state: ClusterState, self = "n1") {
  const observations = { members: new Map(), reports: new Map() };
  return planRoutes({ state, observations, self: nodeId(self), httpsPort: 443 });
}

const hostsWithoutTls = (state: ClusterState) =>
  plan(state).hostRoutes.flatMap(({ host, hasNoTls }) => (hasNoTls ? host : []));
const rules =
  'x-ingress: ["a.test:80", {host: b.test, port: 80, tls: local}, {host: c.test, port: 80, tls: "off"}]';

t.test(
  "a service that publishes port 443 keeps TLS for its own and for legacy hosts",
  async (t) => {
    t.strictSame(hostsWithoutTls(stateAfter(service(`ports: ["443:443"]\n${rules}`))), [
      "a.test",
      "c.test",
    ]);
    const beside = stateAfter(service(rules), service('ports: ["443:443"]', "front"));
    const https = { hosts: new Map(), plainHosts: ["a.test", "b.test"] };
    t.strictSame(hostsWithoutTls(beside), ["c.test"]);
    t.strictSame(hostsWithoutTls({ ...beside, https }), ["a.test", "c.test"]);
    t.strictSame(hostsWithoutTls({ ...stateAfter(service(rules)), https }), ["c.test"]);
  },
);

t.test(
  "a host mode task holds the HTTPS port on its node, and a large range on all nodes",
  async (t) => {
    const placed = task({ nodeId: nodeId("n1") });
    const state = {
      ...stateAfter(service("ports: [{published: 443, target: 443, mode: host}]")),
      tasks: new Map([[placed.id, placed]]),
    };
    t.equal(plan(state).httpsPortHolder, "shop/web");
    t.equal(plan(state, "n2").httpsPortHolder, undefined);
    const holder = (port: string) =>
      plan(stateAfter(service(`ports: ["${port}"]`))).httpsPortHolder;
    t.strictSame(["400-2900:400-2900", "400-2900:400-2900/udp", "443:443"].map(holder), [
      "shop/web",
      undefined,
      undefined,
    ]);
  },
);

t.test("h2c on a port or ingress rule applies to every route to that container port", async (t) => {
  const { publishedPorts, hostRoutes } = plan(
    stateAfter(
      service(
        'ports: [{published: 9000, target: 90, app_protocol: grpc}]\nx-ingress: ["a.test:90", "b.test:80", {host: c.test, port: 81, x-app-protocol: h2c}]',
      ),
    ),
  );
  t.has(publishedPorts[0], { appProtocol: "tcp", readsHttp2: true, backend: { isH2c: true } });
  t.strictSame(
    hostRoutes.map(({ backend }) => backend.isH2c),
    [true, undefined, true],
  );
  const templateWith = (protocol: string) =>
    web(`ports: [{target: 90, app_protocol: ${protocol}}]`).template;
  t.strictSame(
    templateWith("grpc"),
    templateWith("tcp"),
    "the template is unchanged, so nothing restarts",
  );
});
