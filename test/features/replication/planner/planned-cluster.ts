import { planGroups } from "../../../../src/features/replication/planner/plan-groups.ts";
import { assert, nodeId, serviceKey } from "../../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../../src/model/spec/index.ts";
import {
  defaultReplication,
  type ReplicationSpec,
} from "../../../../src/model/spec/storage/protection-spec.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import type { Command, Member, NodeReport } from "../../../../src/model/state/index.ts";
import {
  type GroupChange,
  updateGroup,
} from "../../../../src/model/state/replication/group-commands.ts";
import {
  applyAll,
  clusterOf,
  serviceSpec,
  task,
  template,
  updateTasks,
} from "../../../builders.ts";
import { reportEntry } from "../../../model/state/reports.ts";

export const [n1, n2, n3] = [nodeId("n1"), nodeId("n2"), nodeId("n3")];
export const writer = task({ service: serviceKey("shop", "db"), nodeId: n1 });

export function snapshot(epoch: number, sequence: number) {
  return { epoch, sequence, atMs: 0 };
}

export function database(copies: Partial<ReplicationSpec["copies"]> = {}, sources = ["data"]) {
  const mounts = sources.map((source) => {
    const kind = source.startsWith("/") ? "bind" : "volume";
    return { kind, source, target: `/mnt/${source}`, readOnly: false } as const;
  });
  const replication = {
    ...defaultReplication,
    copies: { ...defaultReplication.copies, count: 2, ...copies },
  };
  return serviceSpec({
    namespace: "shop",
    name: "db",
    mode: { kind: "replicated", replicas: 1 },
    template: template({
      mounts,
      stopGracePeriodMs: 10_000,
      reservations: { memoryBytes: 2 ** 30 },
    }),
    volumes: { data: { replication } },
  });
}

/** The real planner and state machine. A test plays the nodes. */
export class PlannedCluster {
  state = clusterOf(n1, n2, n3);
  voters = 3;
  readonly observations = {
    members: new Map([n1, n2, n3].map((id) => [id, { status: "alive", sinceMs: 0 } as Member])),
    reports: new Map([n1, n2, n3].map((id) => reportEntry(id))),
  };

  /** Deploys a service whose first task is on n1. */
  constructor(spec: ServiceSpec = database()) {
    for (const id of [n1, n2, n3]) this.report(id, {});
    this.deploy(spec);
    this.state = applyAll([updateTasks({ create: [writer] })], this.state);
  }

  get group() {
    const [group] = this.state.volumeGroups?.values() ?? [];
    assert(group !== undefined, "there is a group");
    return group;
  }

  /** Whether the command was accepted. */
  commit(command: Command): boolean {
    const { state, outcome } = apply(this.state, this.state.index + 1, command);
    this.state = state;
    return outcome.kind === "accepted";
  }

  deploy(spec: ServiceSpec): void {
    assert(this.commit({ kind: "put_services", specs: [spec], nowMs: 0 }), "the spec is valid");
  }

  change(change: GroupChange): boolean {
    return this.commit(updateGroup(this.group, change));
  }

  /** A step of the current operation. */
  step(kind: GroupChange["kind"], fields = {}): boolean {
    return this.change({
      kind,
      operation: this.group.operation?.id ?? 0,
      ...fields,
    } as GroupChange);
  }

  setStatus(id: typeof n1, status: Member["status"]): void {
    this.observations.members.set(id, { status, sinceMs: 0 });
  }

  report(id: string, fields: Partial<NodeReport>): void {
    const replication = { freeBytes: 2 ** 40, pools: [] };
    this.observations.reports.set(...reportEntry(id, { replication, ...fields }));
  }

  /** Plans until nothing is left to do, as if every condition had lasted this long. */
  plan(elapsedMs = 0): void {
    for (let round = 0; round < 20; round += 1) {
      const [command] = planGroups({ ...this, hasLasted: (_condition, ms) => ms <= elapsedMs });
      if (command === undefined) return;
      assert(this.commit(command), `the plan is accepted: ${JSON.stringify(command)}`);
    }
    throw new Error("The planner does not come to rest.");
  }

  catchUp(): void {
    const { inSync: before, standbys: nodes, fence } = this.group;
    this.change({ kind: "set_in_sync", before, nodes });
    if (fence) this.change({ kind: "confirm_fence", leaseMs: fence.leaseMs });
  }

  /** Converts the volumes, starts the task and seeds the standbys. */
  protect(names = ["data"]): this {
    this.plan();
    this.step("stop");
    this.step("promote", { node: n1, snapshot: snapshot(0, 1) });
    this.change({ kind: "activate" });
    const claims = names.map((name) => ({ name, hasData: true }));
    assert(this.commit({ kind: "claim_storage", taskId: writer.id, claims }), "the task starts");
    this.plan();
    this.catchUp();
    return this;
  }
}
