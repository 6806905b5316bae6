import t from "tap";
import { planOpenPorts } from "../../../../src/features/firewall/open-ports.ts";
import { nodeId, serviceKey } from "../../../../src/lib/index.ts";
import type { PortSpec } from "../../../../src/model/spec/index.ts";
import { admit } from "../../../../src/model/state/admission/admit.ts";
import { Tenant } from "../../../../src/model/state/admission/tenant.ts";
import { findFrontend, frontendKey } from "../../../../src/model/state/frontends/frontend.ts";
import { allocateNodePorts } from "../../../../src/model/state/frontends/frontend-ports.ts";
import type { FrontendPort } from "../../../../src/model/state/frontends/frontend-record.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import { type Command, noObservations, serviceAddress } from "../../../../src/model/state/index.ts";
import { clusterOf, serviceSpec } from "../../../builders.ts";
import { deleteFrontend, podsOf, putFrontend, webPort } from "./frontend-builders.ts";

class Cluster {
  state = clusterOf("n1");

  submit(command: Command): string {
    const { state, outcome } = apply(this.state, this.state.index + 1, command);
    this.state = state;
    return outcome.kind === "rejected" ? outcome.code : outcome.kind;
  }

  put(path: string, port: Partial<FrontendPort> = {}, address?: string): string {
    return this.submit(
      putFrontend(this.state, path, { ports: [{ ...webPort, ...port }], address }),
    );
  }

  publish(more: Partial<PortSpec>): string {
    const port: PortSpec = {
      mode: "ingress",
      protocol: "tcp",
      appProtocol: "auto",
      target: 80,
      ...more,
    };
    const specs = [serviceSpec({ namespace: "native", name: "app", ports: [port] })];
    return this.submit({ kind: "put_services", specs, nowMs: 1 });
  }

  record(name: string, namespace = "shop") {
    return findFrontend(this.state, frontendKey(namespace, name))?.record;
  }

  ownerOf(port: number) {
    return this.state.owners?.get(`port ${port}/tcp`)?.namespace;
  }
}

const app = serviceKey("native", "app");

t.test("frontends and services never share an address", async (t) => {
  const cluster = new Cluster();
  cluster.put("a");
  cluster.put("b", {}, "198.18.1.1");
  cluster.publish({ published: 1 });
  cluster.put("a", { port: 9 });
  t.strictSame(
    [
      cluster.record("a")?.address,
      cluster.record("b")?.address,
      serviceAddress(cluster.state, app),
    ],
    ["198.18.1.0", "198.18.1.1", "198.18.1.2"],
  );
  for (const address of ["198.18.1.0", "198.18.1.2", "198.18.0.254", "10.96.0.5"])
    t.equal(cluster.put("c", {}, address), "conflict", address);
  cluster.submit(deleteFrontend(cluster.state, "a"));
  t.equal(cluster.put("c", {}, "198.18.1.0"), "accepted");
});

t.test("node ports and published ports exclude each other", async (t) => {
  const cluster = new Cluster();
  cluster.put("a", { nodePort: 30_000 });
  t.equal(cluster.put("a", { nodePort: 30_000, port: 9 }), "accepted");
  t.equal(cluster.put("b", { nodePort: 30_000 }), "port_taken");
  t.equal(cluster.publish({ published: 30_000 }), "port_taken");
  cluster.publish({ among: { first: 30_000, last: 30_009 } });
  t.equal(cluster.state.services.get(app)?.spec.ports[0]?.published, 30_001);
  t.equal(cluster.put("b", { nodePort: 30_001 }), "port_taken");
  cluster.submit({ kind: "remove_services", services: [app] });
  t.equal(cluster.put("b", { nodePort: 30_001 }), "port_taken", "its namespace still owns it");
  cluster.publish({ published: 30_001, count: 2_766 });
  cluster.put("b", { nodePort: 0 });
  t.equal(cluster.record("b")?.ports[0]?.nodePort, 32_767);
  t.equal(cluster.put("c", { nodePort: 0 }), "port_taken");
});

t.test("TCP and UDP on one port share their node port", async (t) => {
  const port = { ...webPort, nodePort: 0 };
  const [tcp, udp, other] = allocateNodePorts(
    [port, { ...port, protocol: "udp" }, { ...port, port: 9 }],
    "seed",
    () => undefined,
  );
  t.equal(tcp?.nodePort, udp?.nodePort);
  t.not(tcp?.nodePort, other?.nodePort);
});

t.test("a load balancer's port and its ownership pass to the oldest rival", async (t) => {
  const cluster = new Cluster();
  const namespaces = ["c", "b", "a"];
  const publications = () =>
    namespaces.map((each) => cluster.record("lb", each)?.ports[0]?.publication);
  // A command cannot grant the port to itself.
  for (const each of namespaces) cluster.put(`${each}/lb`, { publication: "granted" });
  t.strictSame(publications(), ["granted", "requested", "requested"]);
  t.equal(cluster.ownerOf(8), "c");
  t.equal(
    cluster.submit({ kind: "release_owner", resource: { kind: "port", name: "8/tcp" } }),
    "conflict",
  );
  cluster.submit(deleteFrontend(cluster.state, "c/lb"));
  t.strictSame(publications(), [undefined, "granted", "requested"]);
  t.equal(cluster.ownerOf(8), "b");
});

t.test("the firewall opens what frontends publish, except the cluster port", async (t) => {
  const cluster = new Cluster();
  cluster.put("a", { nodePort: 30_000, publication: "requested" });
  cluster.put("b", { port: 7_946, publication: "requested" });
  const open = planOpenPorts({
    state: cluster.state,
    observations: noObservations,
    self: nodeId("n1"),
    clusterPort: 7_946,
    httpPort: 80,
  });
  t.strictSame(
    open.map(({ first, purpose }) => `${first} ${purpose}`),
    ["8 shop/svc:a", "7946 cluster", "30000 shop/svc:a"],
  );
});

t.test(
  "a limited token may run pods beside others, but not put aliases on their network",
  async (t) => {
    const cluster = new Cluster();
    const deploy = (more: object): Command => ({
      kind: "put_services",
      specs: [serviceSpec(more)],
      nowMs: 1,
    });
    cluster.submit(deploy({ namespace: "blog", ...podsOf("web") }));
    const tenant = new Tenant({ role: "deploy", namespaces: ["shop"] }, cluster.state);
    t.equal(admit(tenant, deploy({ namespace: "shop", ...podsOf("web") })), undefined);
    t.equal(admit(tenant, putFrontend(cluster.state, "web")), undefined);
    t.equal(admit(tenant, putFrontend(cluster.state, "blog/web"))?.code, "forbidden");
    const attachments = [{ key: "k", name: "kubernetes", isExternal: true }];
    t.equal(
      admit(tenant, deploy({ namespace: "shop", network: { attachments } }))?.code,
      "forbidden",
    );
  },
);
