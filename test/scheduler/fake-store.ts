// A fake cluster that runs the members of one store, each with a volume of its own name.

import { nodeId, serviceKey } from "../../src/lib/index.ts";
import type { ServiceSpec, TaskTemplate } from "../../src/model/spec/index.ts";
import { templateOf } from "../../src/model/state/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { FakeCluster, type FakeClusterOptions } from "./fake-cluster.ts";

export type Change = Partial<TaskTemplate> & { readonly spec?: Partial<ServiceSpec> };
type Changes = Change | ((name: string) => Change);

export const three = ["db1", "db2", "db3"];
export const keyOf = (name: string) => serviceKey("shop", name);
const { update } = serviceSpec();

export function member(name: string, { spec, ...overrides }: Change = {}): ServiceSpec {
  const mounts = [{ kind: "volume", source: name, target: "/data", readOnly: false } as const];
  return serviceSpec({
    name,
    mode: { kind: "replicated", replicas: 1 },
    update: { ...update, order: "stop-first", failureAction: "rollback" },
    template: template({ image: "db:1", mounts, ...overrides }),
    ...spec,
  });
}

export class Store extends FakeCluster {
  readonly names: readonly string[];

  constructor(names = three, options: FakeClusterOptions = {}, change: Changes = {}) {
    super(["n1", "n2", "n3", "n4"], options);
    this.names = names;
    this.deploy(change);
    this.run(15_000);
  }

  deploy(change: Changes, names = this.names): void {
    const specs = names.map((name) =>
      member(name, typeof change === "function" ? change(name) : change),
    );
    this.submit({ kind: "put_services", specs, nowMs: this.now });
  }

  taskOf(name: string) {
    const [task] = this.running(keyOf(name));
    if (task === undefined) throw new Error(`${name} has no task.`);
    return task;
  }

  /** The members that serve and have not been told to stop. */
  get up(): readonly string[] {
    return this.names.filter((name) =>
      this.serving(keyOf(name)).some(({ desired }) => desired === "running"),
    );
  }

  get images(): readonly (string | undefined)[] {
    return this.names.map((name) => templateOf(this.state, this.taskOf(name))?.image);
  }

  get taskIds(): readonly string[] {
    return this.names.flatMap((name) => this.running(keyOf(name))).map(({ id }) => id);
  }

  /** Runs the cluster, and returns the lowest number of members that were up. */
  fewestUp(ms = 60_000): number {
    let fewest = this.up.length;
    this.run(ms, () => {
      fewest = Math.min(fewest, this.up.length);
    });
    return fewest;
  }

  waitOf(name: string) {
    return this.lastPlan.explanations.get(keyOf(name))?.[0];
  }

  breakMember(name: string): void {
    this.setStatus(this.taskOf(name).id, { health: "unhealthy" });
  }

  lock(...names: readonly string[]): void {
    const nodes = names.map((name) => this.taskOf(name).nodeId);
    const lock = { id: names.join(), holder: nodeId("n1"), volumes: names, nodes };
    this.submit({ kind: "lock_volumes", lock: { ...lock, purpose: "backed up" } });
  }
}
