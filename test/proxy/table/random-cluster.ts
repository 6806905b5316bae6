// A small cluster that goes through every kind of change that routing depends on.

import {
  type NodeId,
  nodeId,
  type Random,
  randomBelow,
  seededRandom,
  taskId,
} from "../../../src/lib/index.ts";
import { withEntry, withoutKey } from "../../../src/lib/persistent-map.ts";
import type {
  IngressRule,
  NetworkSpec,
  PortSpec,
  ServiceSpec,
} from "../../../src/model/spec/index.ts";
import {
  type ClusterState,
  type Command,
  type Member,
  type NodeReport,
  serviceKeyOf,
  type Task,
} from "../../../src/model/state/index.ts";
import { planTable, type RoutingInputs } from "../../../src/proxy/index.ts";
import { nothingPlanned, replanRoutes } from "../../../src/proxy/route-planner.ts";
import { applyAll, clusterOf, serviceSpec, task, template, updateTasks } from "../../builders.ts";
import { times } from "../../features/autoscale/services.ts";
import {
  deleteFrontend,
  podsOf,
  putFrontend,
  webPort,
} from "../../model/state/objects/frontend-builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";

const nodes = ["n1", "n2", "n3", "n4"].map(nodeId);
const hosts = ["a.test", "b.test", "*.test"];
export const serviceNames = ["a", "b", "c", "d"];

export function pickFrom<T>(random: Random, all: readonly T[]): T {
  return all[randomBelow(random, all.length)] as T;
}

/** Yields the inputs after each change, and the table that incremental planning gives. */
export function* planRandomChanges(seed: number, steps: number) {
  const cluster = new RandomCluster(seededRandom(seed));
  let planned = nothingPlanned;
  for (let step = 0; step < steps; step += 1) {
    const change = cluster.change();
    const planning = replanRoutes(planned, cluster.inputs);
    let result = planning.next();
    while (!result.done) result = planning.next();
    planned = result.value;
    yield {
      inputs: cluster.inputs,
      table: planned.table,
      label: `seed ${seed}, step ${step}: ${change}`,
    };
  }
}

const canary = {
  kind: "canary",
  share: { kind: "count", count: 1 },
  bakeMs: 0,
  pauses: true,
} as const;

class RandomCluster {
  inputs: RoutingInputs = {
    state: clusterOf(...nodes),
    observations: {
      members: new Map(nodes.map((node) => [node, { status: "alive", sinceMs: 0 }])),
      reports: new Map(),
    },
    self: nodeId("n1"),
    httpPort: 80,
    httpsPort: 443,
    nowMs: 0,
  };
  readonly #random: Random;
  #lastTask = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Makes a change, and returns its name. */
  change(): string {
    const changes = this.#pick(
      this.#workloadChanges,
      this.#workloadChanges,
      this.#clusterChanges,
      this.#maybe(this.#podChanges) ?? this.#workloadChanges,
    );
    const [name, run] = this.#pick(...Object.entries(changes));
    run(this.#pick(...nodes));
    return name;
  }

  readonly #workloadChanges: Record<string, (node: NodeId) => void> = {
    deploy: () => this.#apply({ kind: "put_services", specs: [this.#spec()], nowMs: 1 }),
    // Single changes seldom leave two revisions of a canary serving.
    startCanary: (node) => {
      const drawn = this.#spec();
      for (const image of ["stable", "canary"]) {
        const update = { ...drawn.update, strategy: canary };
        const spec = { ...drawn, update, template: { ...drawn.template, image } };
        this.#apply({ kind: "put_services", specs: [spec], nowMs: 1 });
        const service = this.inputs.state.services.get(serviceKeyOf(spec));
        this.#createTask(node, service ? [service] : []);
      }
    },
    createTask: (node) => this.#createTask(node),
    createLocalTask: () => this.#createTask(this.inputs.self),
    reportStatus: () => this.#sample(this.inputs.state.tasks).forEach(this.#reportStatus),
    endTask: () => {
      for (const { id, desired } of this.#sample(this.inputs.state.tasks))
        this.#apply(
          updateTasks(
            desired === "running" ? { stop: [{ id, reason: "test" }] } : { forget: [id] },
          ),
        );
    },
  };

  readonly #podChanges: Record<string, (node: NodeId) => void> = {
    deployPods: () => {
      const [name, app] = [this.#pick("p", "q"), this.#maybe("y") ?? "x"];
      const pods = podsOf(app, {
        subdomain: this.#maybe("a"),
        ports: [{ name: "http", protocol: "tcp", port: this.#pick(80, 81) }],
        ...this.#maybe({ naming: { kind: "fixed", name } }),
      });
      const spec = serviceSpec({
        namespace: "shop",
        name,
        labels: { app: this.#pick("x", "y") },
        mode: { kind: "replicated", replicas: 3 },
        ...pods,
      });
      this.#apply({ kind: "put_services", specs: [spec], nowMs: 1 });
    },
    changeFrontend: () => {
      const { state } = this.inputs;
      const name = this.#pick("a", "b");
      const put = putFrontend(state, name, {
        selector: this.#maybe({ "apps.kubernetes.io/pod-index": "0" }) ?? {
          app: this.#maybe("y") ?? "x",
        },
        ports: [
          {
            ...webPort,
            protocol: this.#maybe("udp") ?? "tcp",
            target: this.#pick<number | string>(80, 81, "http"),
            nodePort: this.#pick(undefined, 0),
            publication: this.#maybe("requested"),
          },
        ],
        isHeadless: this.#maybe(true),
        includesUnready: this.#maybe(true),
        isSticky: this.#maybe(true),
        locality: this.#maybe("zone"),
      });
      this.#apply(this.#maybe(deleteFrontend(state, name)) ?? put);
    },
  };

  readonly #clusterChanges: Record<string, (node: NodeId) => void> = {
    removeService: () => {
      const services = this.#sample(this.inputs.state.services).map(({ spec }) =>
        serviceKeyOf(spec),
      );
      this.#apply({ kind: "remove_services", services });
    },
    liveness: (node) => {
      const status = this.#pick("alive", "alive", "suspect", "failed", "left");
      const member: Member = { status, sinceMs: 0, isGone: this.#maybe(true) };
      this.#observe({ members: withEntry(this.inputs.observations.members, node, member) });
    },
    report: (node) =>
      this.#report(
        node,
        this.#pick<Partial<NodeReport>>(
          { proxyPid: this.#pick(1, 2) },
          { isDialOutOnly: this.#pick(true, false) },
          { isUpgrading: this.#pick(true, false) },
          { platform: { os: "linux", arch: this.#pick("amd64", "arm64") } },
        ),
      ),
    restartDaemon: () => this.#set({ previous: planTable(this.inputs) }),
    loseReport: (node) =>
      this.#observe({ reports: withoutKey(this.inputs.observations.reports, node) }),
    editNode: (node) => {
      const { nodes: all } = this.inputs.state;
      const record = all.get(node);
      const value = this.#pick("x", "y");
      const edit = this.#pick(
        { labels: { zone: value } },
        { name: node + value },
        { address: `${value}:1` },
      );
      if (record) this.#setState({ nodes: withEntry(all, node, { ...record, ...edit }) });
    },
    removeNode: (node) => node === "n4" && this.#apply({ kind: "remove_node", nodeId: node }),
    issueCertificate: () => {
      const {
        state: { https },
        nowMs = 0,
      } = this.inputs;
      const certificate = {
        source: "own",
        chainPem: "",
        key: { key: "", box: "" },
        sinceMs: 0,
        untilMs: nowMs + 2,
      };
      const stored = { version: 1, record: { certificate } };
      this.#setState({
        https: {
          ...https,
          hosts: withEntry(https?.hosts ?? new Map(), this.#pick(...hosts), stored),
        },
      });
    },
    configureHttps: () => {
      const edit = this.#pick({ issuer: this.#maybe("off") }, { plainHosts: this.#maybe(hosts) });
      this.#setState({ https: { hosts: new Map(), ...this.inputs.state.https, ...edit } });
    },
    passTime: () => this.#set({ nowMs: (this.inputs.nowMs ?? 0) + 1 }),
    startContainer: () =>
      this.#set({
        starting: new Set(this.#sample(this.inputs.state.tasks).map(({ id }) => id)),
        dnsServers: this.#maybe(["192.0.2.1"]),
      }),
  };

  #createTask(node: NodeId, services = this.#sample(this.inputs.state.services)): void {
    for (const { spec, revision } of services) {
      this.#lastTask += 1;
      const created = task({
        id: taskId(`t${this.#lastTask}`),
        service: serviceKeyOf(spec),
        slot: this.#pick(1, 2, 3),
        revision,
        nodeId: node,
      });
      this.#apply(updateTasks({ create: [created] }));
      this.#reportStatus(created);
    }
  }

  readonly #reportStatus = ({ id, service, nodeId: node }: Task): void => {
    const isWorker = /[cdq]$/.test(service) && this.#maybe(true) === undefined;
    const address = `172.17.0.${id.slice(1)}`;
    const status = taskStatus({
      taskId: id,
      phase: this.#maybe("starting") ?? "running",
      health: this.#maybe("unhealthy") ?? "healthy",
      endpoints: isWorker ? [] : [{ target: 80, address, port: 80 }],
      network: {
        ...(this.#maybe({}) ?? { address }),
        tcp: isWorker ? [] : this.#pick([80], [80, 81], []),
        udp: isWorker ? [] : (this.#maybe([53]) ?? []),
        ...this.#maybe({ hostname: "box" }),
      },
    });
    const others = this.inputs.observations.reports.get(node)?.tasks ?? [];
    this.#report(node, { tasks: [...others.filter((each) => each.taskId !== id), status] });
  };

  #spec(): ServiceSpec {
    const port: PortSpec = {
      mode: "ingress",
      protocol: "tcp",
      appProtocol: "auto",
      target: 80,
      published: this.#pick(443, 8080, 8081),
    };
    const rule: IngressRule = {
      host: this.#pick(...hosts),
      path: this.#pick("/", "/x"),
      port: 80,
      options: this.#pick(
        undefined,
        { weight: 1 },
        { weight: 2, users: [{ name: "u", hash: "h" }] },
        { weight: 3, forwardAuth: { url: `http://${this.#pick("a", "b", "a.shop", "a.test")}/x` } },
      ),
    };
    return serviceSpec({
      namespace: this.#maybe("blog") ?? "shop",
      name: this.#pick(...serviceNames),
      labels: this.#maybe({ "skein.one-off-of": this.#pick(...serviceNames) }) ?? {},
      mode: { kind: "replicated", replicas: this.#pick(1, 3) },
      template: template({
        hostname: this.#maybe("{{.Node.Hostname}}-{{.Node.Platform.Architecture}}"),
        command: this.#maybe(["join", this.#pick(...serviceNames)]),
        engine: this.#maybe({ dnsServers: ["10.5.0.2"] }),
        hostPorts: this.#maybe([{ ...port, mode: "host", published: this.#pick(80, 443) }]) ?? [],
      }),
      ports: this.#pick<PortSpec[]>(
        [],
        [],
        [port],
        [{ ...port, address: "127.0.0.1" }],
        [{ ...port, protocol: "udp" }],
      ),
      ingress: this.#pick([], [rule]),
      network: this.#network(),
      update: { ...serviceSpec().update, strategy: this.#maybe(canary) },
      balance: this.#maybe({ locality: this.#pick("node", "zone") }),
      autoscale: this.#maybe({ min: 0, max: 3, ...times }),
    });
  }

  #network(): NetworkSpec {
    return {
      attachments: this.#pick<NetworkSpec["attachments"]>(
        undefined,
        [{ key: "default", address: "10.5.0.2" }],
        [{ key: "x", name: "shared", isInternal: true }],
        [{ key: "x", name: "shared", isExternal: true }],
      ),
      aliases: this.#maybe(["alias"]),
      allow: this.#maybe([this.#pick(...serviceNames)]),
      externals: this.#maybe({ outside: this.#pick("192.0.2.2", "192.0.2.3") }),
    };
  }

  #pick<const T>(...all: readonly T[]): T {
    return pickFrom(this.#random, all);
  }

  #maybe<const T>(value: T): T | undefined {
    return this.#random.next() < 0.25 ? value : undefined;
  }

  /** Returns one value, unless there is none. */
  #sample<T>(map: ReadonlyMap<string, T>): readonly T[] {
    return map.size === 0 ? [] : [this.#pick(...map.values())];
  }

  #report(node: NodeId, changes: Partial<NodeReport>): void {
    const { reports } = this.inputs.observations;
    this.#observe({
      reports: withEntry(reports, ...reportEntry(node, { ...reports.get(node), ...changes })),
    });
  }

  #observe(changes: Partial<RoutingInputs["observations"]>): void {
    this.#set({ observations: { ...this.inputs.observations, ...changes } });
  }

  #apply(...commands: readonly Command[]): void {
    this.#set({ state: applyAll(commands, this.inputs.state) });
  }

  #setState(changes: Partial<ClusterState>): void {
    this.#set({ state: { ...this.inputs.state, ...changes } });
  }

  #set(changes: Partial<RoutingInputs>): void {
    this.inputs = { ...this.inputs, ...changes };
  }
}
