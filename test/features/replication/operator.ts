import { type AnyHandler, bindHandlers } from "../../../src/api/server/handler.ts";
import { nodeDetail } from "../../../src/api/views/node-views.ts";
import { protectedVolumeViews } from "../../../src/api/views/protected-volumes.ts";
import type { ClusterFacts } from "../../../src/api/views/service-views.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { volumeGroupEvents } from "../../../src/features/events/committed-volume-events.ts";
import { replicationHandlers } from "../../../src/features/replication/io/replication-handlers.ts";
import type { Snapshot } from "../../../src/features/replication/pool.ts";
import { assert, type NodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import type { PoolStatus } from "../../../src/model/state/replication/replication-report.ts";
import { quietSession } from "../../cli/views.ts";
import { n1, n2, n3, PlannedCluster, snapshot } from "./planner/planned-cluster.ts";

export function stored(epoch: number, sequence: number, more: Partial<Snapshot> = {}): Snapshot {
  return { ...snapshot(epoch, sequence), uuid: `${epoch}/${sequence}`, volumes: ["data"], ...more };
}

/** Connects the CLI to the real handlers, on a cluster with the primary n1 and the standby n2. */
export class OperatedCluster extends PlannedCluster {
  readonly snapshots = new Map([n1, n2].map((node) => [node, [stored(1, 1)]]));
  readonly interrupt = new AbortController();
  readonly events: string[] = [];
  output = "";
  /** Plays the nodes whenever the CLI polls a running operation. */
  onPoll: () => unknown = () => this.complete(n2);

  override protect(names?: string[]): this {
    super.protect(names);
    this.reportPool(n1, { standbys: [{ node: n2, lagMs: 2_000 }] });
    this.reportPool(n2, {});
    return this;
  }

  override commit(command: Command): boolean {
    const before = this.state;
    const isAccepted = super.commit(command);
    for (const { message } of volumeGroupEvents({ before, after: this.state, command }))
      this.events.push(message);
    return isAccepted;
  }

  reportPool(node: NodeId, more: Partial<PoolStatus>): void {
    const pool = {
      group: this.group.id,
      sizeBytes: 2_048,
      usedBytes: 1_024,
      newest: snapshot(1, 1),
    };
    this.report(node, { replication: { freeBytes: 2 ** 40, pools: [{ ...pool, ...more }] } });
  }

  /** Takes any operation to its end. Steps that do not belong to it are rejected. */
  complete(node: NodeId): void {
    for (const kind of ["stop", "fenced", "offer", "promote"] as const)
      this.step(kind, { node, snapshot: snapshot(1, 1) });
    this.change({ kind: "activate" });
  }

  get facts(): ClusterFacts {
    const { state, observations } = this;
    const indexes = { term: 1, commitIndex: 1, appliedIndex: 1 };
    const log = { ...indexes, leader: n3, voters: [], learners: [], hasQuorum: true };
    return { self: n3, version: "1", state, observations, log, pending: new Map() };
  }

  get view() {
    const [view] = protectedVolumeViews(this.facts);
    assert(view !== undefined, "there is a protected volume");
    return view;
  }

  session(overrides: Partial<Session> = {}): Session {
    const handlers = this.#handlers();
    const call = async (route: string, request: Parameters<AnyHandler["handle"]>[0]) => {
      if (route === "listStorage") return [];
      if (route === "beginRestore") return { restore: null, isContinued: false, warnings: [] };
      if (route === "setEligibility") {
        this.commit({ kind: "set_eligibility", nodeId: n1, eligibility: "drain" });
        this.plan();
      }
      if (route === "getNode" || route === "setEligibility")
        return { ...nodeDetail(this.facts, n1, 0), taskList: [] };
      const response = await (handlers[route as "moveVolume"] as AnyHandler).handle(request);
      if (route === "listProtectedVolumes" && this.group.operation) this.onPoll();
      return response;
    };
    const print = (text: string) => {
      this.output += text;
    };
    const { signal } = this.interrupt;
    return quietSession({ call } as Session["client"], {
      print,
      note: print,
      signal,
      ...overrides,
    });
  }

  #handlers() {
    return bindHandlers(replicationHandlers, {
      facts: () => this.facts,
      clock: systemClock,
      catchUp: async () => undefined,
      submit: async (command) => {
        const { outcome } = apply(this.state, this.state.index + 1, command);
        this.commit(command);
        return outcome;
      },
      snapshots: {
        list: async (node) => this.snapshots.get(node) ?? [],
        take: async () => stored(1, 2, { hold: "manual" }),
        remove: async (node, { name }) => {
          this.output += `${node} deletes ${name}\n`;
        },
      },
    });
  }
}
