import type { Test } from "tap";
import { MetricsCollector } from "../../../src/features/metrics/io/collector.ts";
import { createMetricQueries } from "../../../src/features/metrics/io/metric-queries.ts";
import { MetricsRecorder } from "../../../src/features/metrics/io/recorder.ts";
import { TrafficAccumulator } from "../../../src/features/metrics/io/traffic-accumulator.ts";
import { encodeUsageResponse } from "../../../src/features/metrics/io/usage-codec.ts";
import type { UsageRequest } from "../../../src/features/metrics/io/usage-protocol.ts";
import {
  Cell,
  type Clock,
  type NodeId,
  nodeId,
  serviceKey,
  silentLogger,
  type TaskId,
  taskId,
} from "../../../src/lib/index.ts";
import { RequestHistogram, TaskMeter } from "../../../src/lib/stats/index.ts";
import type { Observations } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { applyAll, clusterOf, serviceSpec, task } from "../../builders.ts";
import { reportEntry, taskStatus } from "../../model/state/reports.ts";

const web = serviceKey("shop", "web");

type Running = { readonly id: TaskId; readonly cpuMillis: number; readonly sinceMs: number };

/** One node with a real recorder, and a fake kernel and proxy. */
class FakeNode {
  readonly histogram = new RequestHistogram();
  readonly recorder: MetricsRecorder;
  readonly traffic: TrafficAccumulator;
  running: Running[] = [];
  /** How its daemon responds to requests. */
  responds: "normally" | "never" | "unsupported" = "normally";
  isCounting = true;
  requestCount = 0;

  constructor(clock: Clock, state: MetricsCluster["state"]) {
    const containers = () =>
      this.running.map(({ id, sinceMs }) => ({
        ...{ id, taskId: id, pid: 1 },
        state: { kind: "running", startedAtMs: clock.now() - clock.monotonic() + sinceMs },
      }));
    const consumption = (id: string) => {
      const { cpuMillis = 0, sinceMs = 0 } = this.running.find((each) => each.id === id) ?? {};
      const cpuMs = ((clock.monotonic() - sinceMs) * cpuMillis) / 1_000;
      return { cpuMs, memoryBytes: 1_000 - cpuMillis, throttledMs: 0 };
    };
    const tasks = new TaskMeter(containers, {
      findCgroup: ({ id }) => ({
        consumption: () => consumption(id),
        oomKills: () => 0,
        throttledMs: () => 0,
      }),
      measureProcessTree: () => ({ consumption: () => undefined }),
      readNetworkBytes: () => undefined,
    });
    let takenAtMs = 0;
    const takeTraffic = async () => {
      if (!this.isCounting) throw new Error("The proxy does not understand this request.");
      const [spanMs, row] = [clock.monotonic() - takenAtMs, this.histogram.take()];
      takenAtMs += spanMs;
      return { spanMs, routes: row ? [{ service: web, name: "shop.test/", row }] : [] };
    };
    this.traffic = new TrafficAccumulator({ proxy: { takeTraffic }, exists: () => true, clock });
    this.recorder = new MetricsRecorder({
      ...{ state, tasks, clock, logger: silentLogger },
      traffic: this.traffic,
      transferred: () => undefined,
    });
  }
}

/** Nodes on a virtual clock, with `shop/web` at `shop.test`. Queries go to the first node. */
export class MetricsCluster {
  readonly clock = new VirtualClock();
  readonly state;
  readonly #observations = new Cell<Observations>({ members: new Map(), reports: new Map() });
  readonly #nodes = new Map<NodeId, FakeNode>();
  readonly #queries;
  readonly #signal: AbortSignal;

  /** @param aheadMs each node's clock offset, by name */
  constructor(t: Test, aheadMs: Readonly<Record<string, number>>) {
    const { clock } = this;
    const controller = new AbortController();
    const { signal } = controller;
    t.teardown(() => controller.abort());
    this.#signal = signal;
    const spec = serviceSpec({ ingress: [{ host: "shop.test", path: "/", port: 80 }] });
    const specs = [spec, serviceSpec({ namespace: "blog" })];
    const names = Object.keys(aheadMs);
    this.state = new Cell(
      applyAll([{ kind: "put_services", specs, nowMs: 0 }], clusterOf(...names)),
    );
    for (const [name, ms] of Object.entries(aheadMs)) {
      const own: Clock = {
        now: () => clock.now() + ms,
        monotonic: () => clock.monotonic(),
        sleep: (wait, options) => clock.sleep(wait, options),
      };
      const fake = new FakeNode(own, this.state);
      fake.recorder.run({ signal }).catch(() => undefined);
      this.#nodes.set(nodeId(name), fake);
    }
    const call = async (node: NodeId, request: UsageRequest, options: { signal: AbortSignal }) => {
      const fake = this.node(node);
      fake.requestCount += 1;
      if (fake.responds === "unsupported") throw new Error("not_served");
      if (fake.responds === "never") await clock.sleep(Number.MAX_SAFE_INTEGER, options);
      return encodeUsageResponse(request, {
        state: this.state.get(),
        recorder: fake.recorder,
        monotonicMs: clock.monotonic(),
      });
    };
    this.#queries = createMetricQueries({
      self: nodeId(names[0] ?? ""),
      state: this.state,
      observations: this.#observations,
      collector: new MetricsCollector({ call, clock, signal }),
    });
    this.#report();
  }

  node(name: string): FakeNode {
    const fake = this.#nodes.get(nodeId(name));
    if (fake === undefined) throw new Error(`there is no ${name}`);
    return fake;
  }

  /** Starts a task of `shop/web`, replacing the one in its slot. */
  run(id: string, on: string, { slot = 1, cpuMillis = 100 } = {}): void {
    const state = this.state.get();
    const tasks = new Map(state.tasks.entries().filter(([, each]) => each.slot !== slot));
    tasks.set(taskId(id), task({ id: taskId(id), nodeId: nodeId(on), slot }));
    this.state.set({ ...state, tasks });
    this.node(on).running.push({ id: taskId(id), cpuMillis, sinceMs: this.clock.monotonic() });
    for (const each of this.#nodes.values())
      each.running = each.running.filter((running) => tasks.has(running.id));
    this.#report();
  }

  async list(query: { of: string; namespace?: string; node?: string }, signal = this.#signal) {
    return await this.#queries.listFigures({ query, signal, ...requestDefaults });
  }

  async history(object: string, namespace?: string) {
    const query = { object, namespace };
    return await this.#queries.figureHistory({ query, signal: this.#signal, ...requestDefaults });
  }

  #report(): void {
    const all = [...this.#nodes];
    this.#observations.set({
      members: new Map(all.map(([node]) => [node, { status: "alive", sinceMs: 0 }])),
      reports: new Map(
        all.map(([node, { running }]) =>
          reportEntry(node, { tasks: running.map(({ id }) => taskStatus({ taskId: id })) }),
        ),
      ),
    });
  }
}

const requestDefaults = { params: {}, body: undefined, author: "local" };
