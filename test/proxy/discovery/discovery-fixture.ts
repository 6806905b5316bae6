import { nodeId, taskId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import {
  type Command,
  type Member,
  serviceKeyOf,
  type TaskNetwork,
  type TaskStatus,
} from "../../../src/model/state/index.ts";
import { type DiscoveryTable, ServiceDirectory } from "../../../src/proxy/discovery/index.ts";
import {
  type NatInputs,
  planPolicies,
  planResolverPorts,
  planServicePorts,
} from "../../../src/proxy/discovery/plan-nat.ts";
import { planRoutes } from "../../../src/proxy/index.ts";
import { discoveryOf, indexTable } from "../../../src/proxy/table/indexed-table.ts";
import { applyAll, clusterOf, serviceSpec, task, updateTasks } from "../../builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";

const nodes = ["n1", "n2", "n3"];

export function defined<T>(value: T | undefined): T {
  if (value === undefined) throw new Error("The test refers to something that does not exist.");
  return value;
}

function toTable(names: DiscoveryTable) {
  return indexTable({
    stateIndex: 1,
    publishedPorts: [],
    hostRoutes: [],
    local: [],
    silentNodes: [],
    names,
  });
}

export function directoryOf(names: DiscoveryTable): ServiceDirectory {
  return new ServiceDirectory(defined(discoveryOf(toTable(names))));
}

/** Returns the inputs of a host on which every listener opened, at 61,000 above its port. */
export function natInputsOf(directory: ServiceDirectory): NatInputs {
  const resolver = "198.18.0.1";
  const desired = new Map([[resolver, planResolverPorts(resolver)]]);
  for (const [key, service] of directory.table.services)
    desired.set(key, planServicePorts(service));
  const ports = new Map(
    desired
      .entries()
      .map(([owner, all]) => [
        owner,
        all.map((each) => ({ ...each, listener: 61_000 + each.port })),
      ]),
  );
  const policies = planPolicies(directory);
  return { directory, resolver, bridges: ["docker0"], subnets: ["172.17.0.0/16"], policies, ports };
}

export const on = (...keys: readonly string[]) => ({
  network: { attachments: keys.map((key) => ({ key })) },
});

/**
 * Builds services on three nodes. The task id of `web.2` is `web2`, and of `blog/web.2` `blogweb2`.
 */
export class DiscoveryFixture {
  state = clusterOf(...nodes);
  readonly statuses = new Map<string, TaskStatus>();
  readonly members = new Map(
    nodes.map((node) => [nodeId(node), { status: "alive", sinceMs: 0 } as Member]),
  );
  readonly unreported = new Set<string>();

  /**
   * Adds a service with a task on each of `where`, listening on 80/tcp and 53/udp at 172.17.0.2,
   * .3, …
   */
  add(path: string, where: readonly string[] = ["n1"], more: Partial<ServiceSpec> = {}): this {
    const [name = "", namespace = "shop"] = path.split("/").reverse();
    const spec = serviceSpec({
      namespace,
      name,
      mode: { kind: "replicated", replicas: where.length },
      ...more,
    });
    const create = where.map((node, i) =>
      task({
        id: taskId(`${path.replace("/", "")}${i + 1}`),
        service: serviceKeyOf(spec),
        slot: i + 1,
        nodeId: nodeId(node),
      }),
    );
    for (const { id } of create) {
      const n = this.statuses.size + 2;
      const network = { address: `172.17.${n >> 8}.${n & 255}`, tcp: [80], udp: [53] };
      this.statuses.set(id, taskStatus({ taskId: id, network }));
    }
    return this.apply({ kind: "put_services", specs: [spec], nowMs: 1 }, updateTasks({ create }));
  }

  apply(...commands: readonly Command[]): this {
    this.state = applyAll(commands, this.state);
    return this;
  }

  setStatus(id: string, overrides: Partial<TaskStatus>): this {
    this.statuses.set(id, { ...defined(this.statuses.get(id)), ...overrides });
    return this;
  }

  setNetwork(id: string, overrides: Partial<TaskNetwork>): this {
    return this.setStatus(id, {
      network: { ...defined(this.statuses.get(id)?.network), ...overrides },
    });
  }

  stop(id: string): this {
    return this.apply(updateTasks({ stop: [{ id: taskId(id), reason: "test" }] }));
  }

  setMember(node: string, status: Member["status"]): this {
    this.members.set(nodeId(node), { status, sinceMs: 0 });
    return this;
  }

  get observations() {
    const reported = nodes.filter((node) => !this.unreported.has(node));
    const tasksOn = (node: string) =>
      [...this.statuses.values()].filter(
        (each) => this.state.tasks.get(each.taskId)?.nodeId === node,
      );
    return {
      members: this.members,
      reports: new Map(reported.map((node) => reportEntry(node, { tasks: tasksOn(node) }))),
    };
  }

  table(self = "n1", previous?: DiscoveryTable): DiscoveryTable {
    return defined(
      planRoutes({
        state: this.state,
        observations: this.observations,
        self: nodeId(self),
        previous: previous && toTable(previous),
      }).names,
    );
  }

  directory(self = "n1"): ServiceDirectory {
    return directoryOf(this.table(self));
  }

  /** Returns the name of a virtual IP, such as `web`, `web.2` or `blog/web`. */
  nameOf(address: string): string {
    const entry = this.directory().entries.get(address);
    return entry === undefined
      ? address
      : [entry.service.key.replace("shop/", ""), entry.slot ?? []].flat().join(".");
  }

  entry(name: string, self = "n1") {
    return defined(
      this.directory(self)
        .entries.values()
        .find(({ address }) => this.nameOf(address) === name),
    );
  }
}
