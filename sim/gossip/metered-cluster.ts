// A gossip cluster whose work takes CPU time, with a model of how the daemon reacts to gossip.

import type { Gossip, GossipTiming } from "../../src/gossip/index.ts";
import type { Random } from "../../src/lib/index.ts";
import { diffMaps } from "../../src/lib/persistent-map.ts";
import { GossipCluster, type SimNode } from "./cluster.ts";
import { noWork, SharedCores, type Work, type WorkCounts } from "./cpu.ts";

/** Voters record an event for each change of a member, and their next report announces it. */
const voterCount = 5;
const reportDelayMs = 500;
const reportBytes = 600;
/** With this, an idle node costs 1.7 % of a core, about as much as a real daemon. */
const choreIntervalMs = 500;
const startupMs = 90_000;
const { signal } = new AbortController();

type Options = {
  readonly random: Random;
  readonly timing: GossipTiming;
  readonly trace?: (text: () => string) => void;
};

export class MeteredCluster extends GossipCluster {
  readonly cores: SharedCores;
  /** Status changes of members that had been seen before, summed over all observers. */
  readonly changes = { alive: 0, suspect: 0, failed: 0, left: 0 };
  readonly #trace: Options["trace"];

  constructor({ random, timing, trace }: Options) {
    const cores = new SharedCores();
    super({
      random,
      timing,
      cores,
      conditions: { lossRate: 0, duplicateRate: 0, maxDelayMs: 2, hasGate: false },
      clockSkew: 0,
      maxLagMs: 50,
      onStart: (node, gossip) => this.#observe(node, gossip),
    });
    this.cores = cores;
    this.#trace = trace;
  }

  /** Starts nodes at different times, so that their timers differ, and lets them settle. */
  async grow(size: number, random: Random): Promise<void> {
    for (let at = this.nodes.size; at < size; at += 1) {
      const node = this.admit(`n${at}`);
      this.queue.after(random.next() * 1_000, () => this.start(node));
    }
    await this.advanceTo(this.queue.now + startupMs);
  }

  /** Whether every running node sees every running node as alive, and has its report. */
  isSettled(): boolean {
    const { running } = this;
    return running.every(({ gossip }) =>
      running.every(
        ({ id }) =>
          gossip?.members.get().get(id)?.status === "alive" && gossip.records.get().has(id),
      ),
    );
  }

  /** Advances time, and returns the average work of the given nodes meanwhile. */
  async measure(ms: number, nodes: readonly SimNode[] = this.running): Promise<WorkCounts> {
    const average = noWork();
    const addCounts = (sign: number) => {
      for (const { process } of nodes) {
        for (const [work, count] of Object.entries(process?.thread?.counts ?? {}))
          average[work as Work] += (sign * count) / nodes.length;
      }
    };
    addCounts(-1);
    await this.advanceTo(this.queue.now + ms);
    addCounts(1);
    return average;
  }

  #observe(node: SimNode, gossip: Gossip): void {
    const { process } = node;
    if (process === undefined) return;
    const isVoter = [...this.nodes.keys()].indexOf(node.id) < voterCount;
    let [members, records] = [gossip.members.get(), gossip.records.get()];
    let isReportDue = false;
    const report = async () => {
      isReportDue = true;
      await process.clock.sleep(reportDelayMs, { signal });
      isReportDue = false;
      gossip.publish(Buffer.from(String(this.queue.now).padStart(reportBytes)));
    };
    const doChores = async () => {
      // It ends with the process, whose timers then never fire.
      for (;;) {
        await process.clock.sleep(choreIntervalMs, { signal });
        process.charge("chores");
      }
    };
    void doChores();
    gossip.members.subscribe(() => {
      process.charge("updates");
      for (const { key, before, after } of diffMaps(members, gossip.members.get())) {
        if (before === undefined || after === undefined || before.status === after.status) continue;
        if (before.incarnation === 0 && after.status === "alive") continue;
        this.#trace?.(() => `${node.id} sees ${key} as ${after.status}`);
        this.changes[after.status] += 1;
        if (isVoter && !isReportDue) void report();
      }
      members = gossip.members.get();
    });
    gossip.records.subscribe(() => {
      process.charge("updates");
      process.charge("reports", diffMaps(records, gossip.records.get()).length);
      records = gossip.records.get();
    });
  }
}
