import { join } from "node:path";
import t, { type Test } from "tap";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import type { PortSpec } from "../../../src/model/spec/index.ts";
import { formatPortClaim, listSharedPorts } from "../../../src/model/spec/network/port-claims.ts";
import { type Command, noObservations, type PortProblem } from "../../../src/model/state/index.ts";
import { createHostPortPrestart } from "../../../src/node/ports/host-port-prestart.ts";
import { type HostProbes, PortGuard } from "../../../src/node/ports/port-guard.ts";
import { type HostPort, openPortHistory } from "../../../src/node/ports/port-history.ts";
import { ProxyPortFilter } from "../../../src/node/ports/proxy-port-filter.ts";
import { isPublished } from "../../../src/proxy/discovery/published-ranges.ts";
import { planTable } from "../../../src/proxy/route-planner.ts";
import { emptyTable } from "../../../src/proxy/table/indexed-table.ts";
import { listTablePorts } from "../../../src/proxy/table/table-ports.ts";
import { port, put } from "../../api/server/admission/fixture.ts";
import {
  applyAll,
  clusterAtVersion,
  serviceSpec,
  task,
  template,
  updateTasks,
  upgrade,
} from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";

const options = { signal: new AbortController().signal };
const tcp = (published: number): HostPort => ({ protocol: "tcp", published });
const restrict: Command = { kind: "set_owners", owners: [], restrictedNamespaces: ["shop"] };

/** A node with the service shop/web. It was deployed under release 0.3, which accepted any port. */
class TestNode {
  readonly state = new Cell(clusterAtVersion(7, "n1"));
  readonly #file: string;
  ssh: HostPort[] = [];
  listeners: HostPort[] = [];
  containerPorts: HostPort[] = [];
  table = emptyTable;

  constructor(t: Test, ports: readonly Partial<PortSpec>[] = []) {
    this.#file = join(t.testdir(), "host-ports.json");
    this.apply(
      put(serviceSpec({ ports: ports.map(port) })),
      updateTasks({ create: [task()] }),
      ...upgrade,
    );
  }

  apply(...commands: Command[]): this {
    this.state.set(applyAll(commands, this.state.get()));
    return this;
  }

  assign(name: string, namespace: string | null = "shop"): void {
    this.apply({
      kind: "set_owners",
      owners: [{ kind: "port", name, namespace, isExplicit: true }],
    });
  }

  plan() {
    return planTable({ state: this.state.get(), observations: noObservations, self: nodeId("n1") });
  }

  /** Leaves Skein as the first program to start. */
  reboot(): void {
    this.table = emptyTable;
    this.listeners = [];
  }

  /** Starts a daemon, and returns the ports that its proxy is left to bind. */
  async route() {
    const { filter } = await this.#startDaemon();
    for (;;) {
      const { table, problems } = await filter.filterTable(this.plan(), options);
      this.table = table;
      const history = filter.history.get();
      const reviewed = await filter.reviewProblems(table, this.#listBindProblems(), options);
      const messages = [...problems, ...reviewed].map(({ message }) => message);
      if (filter.history.get() === history)
        return { ports: listTablePorts(table).map(formatPortClaim), messages };
    }
  }

  /** Starts a daemon, and returns the port that a container gets. */
  async startContainer(requested: Partial<PortSpec>) {
    const { prestart } = await this.#startDaemon();
    const hostPorts = [port({ mode: "host", ...requested })];
    const request = {
      taskId: task().id,
      name: "web",
      labels: {},
      template: template({ hostPorts }),
    };
    return (await prestart(request, options)).template.hostPorts[0];
  }

  async #startDaemon() {
    const host: HostProbes = {
      findSshListeners: async () => this.ssh,
      listListeners: async () => this.listeners,
      listContainerPorts: async () => this.containerPorts,
      listProxyPorts: () => filter.listProxyPorts(),
    };
    const guard = new PortGuard(this.state, openPortHistory(this.#file, silentLogger), host);
    const filter = new ProxyPortFilter(
      guard,
      { previous: this.table, problems: async () => this.#listBindProblems() },
      80,
    );
    await guard.detectSsh(options);
    return { filter, prestart: createHostPortPrestart(guard, host, 443) };
  }

  /** Like the proxy, reports only the first taken port of a range. */
  #listBindProblems(): PortProblem[] {
    return listTablePorts(this.table).flatMap(({ service, ...requested }) => {
      const [taken] = this.listeners.flatMap((listener) => listSharedPorts(requested, listener));
      const protocol = requested.protocol === "udp" ? "udp" : undefined;
      return taken
        ? { port: taken.published, protocol, message: "Free it.", details: { service } }
        : [];
    });
  }
}

t.test(
  "a restricted namespace inherits no port, also after a reboot, until it is assigned",
  async (t) => {
    const node = new TestNode(t, [tcp(9100), tcp(9200)]).apply(restrict);
    node.listeners = [tcp(9100)];
    matchWhole(t, (await node.route()).messages, [/skein owner set port 9100\/tcp shop$/]);
    node.reboot();
    t.strictSame((await node.route()).ports, ["9200/tcp"]);
    await t.rejects(node.startContainer(tcp(9100)), { code: "port_in_use" }, "nor in mode host");
    node.assign("9100/tcp");
    t.strictSame(await node.route(), { ports: ["9100/tcp", "9200/tcp"], messages: [] });
  },
);

t.test("an admin's service waits for a taken port, unless that is reserved", async (t) => {
  const node = new TestNode(t, [tcp(9100)]);
  node.listeners = [tcp(9100)];
  t.strictSame(await node.route(), { ports: ["9100/tcp"], messages: ["Free it."] });
  node.assign("9100/tcp", null);
  t.strictSame((await node.route()).ports, []);
});

t.test("a port passes from the node's own container to any service", async (t) => {
  const node = new TestNode(t, [tcp(9100)]).apply(restrict);
  node.listeners = [tcp(9100)];
  node.containerPorts = [tcp(9100)];
  t.has(await node.startContainer(tcp(9100)), tcp(9100));
  t.strictSame((await node.route()).ports, ["9100/tcp"]);
});

t.test("of UDP ports and ranges, only the taken ports close, and only on this node", async (t) => {
  const dns = { protocol: "udp", published: 53 } as const;
  const node = new TestNode(t, [
    { ...dns, target: 53 },
    { published: 9000, count: 200 },
  ]).apply(restrict);
  node.listeners = [dns, tcp(9000), tcp(9100)];
  t.strictSame((await node.route()).ports, ["9001-9099/tcp", "9101-9199/tcp"]);
  const service = node.table.services.get("shop/web") ?? {};
  t.ok(isPublished(service, "udp", 53), "its tasks still serve the clients of other nodes");
  matchWhole(t, service, {
    openings: [
      { port: 53, isWithheld: true },
      { port: 9001, target: 81 },
      { port: 9101, target: 181 },
      { port: 9000, target: 80, isWithheld: true },
      { port: 9100, target: 180, isWithheld: true },
    ],
  });
});

t.test("an SSH port stays closed while its server is down", async (t) => {
  const node = new TestNode(t, [tcp(2200)]);
  node.ssh = [tcp(2200)];
  matchWhole(t, (await node.route()).messages, [/2200\/tcp.* is the host's SSH port/]);
  node.ssh = [];
  t.strictSame((await node.route()).ports, []);
  await t.rejects(node.startContainer(tcp(2200)), { message: /SSH port/ });
});

t.test("SSH on one address leaves the port free on another", async (t) => {
  const node = new TestNode(t, [{ published: 22, address: "10.0.0.2" }]);
  node.ssh = [{ ...tcp(22), address: "10.0.0.1" }];
  t.strictSame((await node.route()).ports, ["10.0.0.2:22/tcp"]);
});

t.test(
  "an upgrade keeps an SSH port that the proxy has, and gives up one that it waits for",
  async (t) => {
    const node = new TestNode(t, [tcp(22), tcp(2200)]);
    node.table = node.plan();
    node.ssh = [tcp(22), tcp(2200)];
    node.listeners = [tcp(2200)];
    t.strictSame((await node.route()).ports, ["22/tcp"]);
    node.reboot();
    t.strictSame((await node.route()).ports, ["22/tcp"]);
  },
);

t.test("while SSH holds an assigned port, the remedy is to move it", async (t) => {
  const node = new TestNode(t, [tcp(22)]);
  node.listeners = [tcp(22)];
  node.assign("22/tcp");
  await t.rejects(node.startContainer(tcp(22)), { message: /move SSH/ });
  matchWhole(t, await node.route(), { ports: ["22/tcp"], messages: [/move SSH/] });
});

t.test("a range in mode host omits a port that another process has held", async (t) => {
  const node = new TestNode(t).apply(restrict);
  const among = { first: 9000, last: 9009 };
  node.listeners = [tcp(9002)];
  await node.startContainer({ among });
  node.reboot();
  t.has(await node.startContainer({ among }), { among: { first: 9003, last: 9009 } });
});
