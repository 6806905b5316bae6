// Nodes with in-memory containers that save their logs to real files.

import { join } from "node:path";
import type { Test } from "tap";
import {
  formatEngineName,
  MemoryHost,
  MemoryRuntime,
  makeContainerLabels,
} from "../../../src/agent/runtime/index.ts";
import type { LogEntry } from "../../../src/api/contract/index.ts";
import { routes } from "../../../src/api/contract/observability/logs.ts";
import { logHandlers } from "../../../src/features/logs/log-handlers.ts";
import { serveSavedLogs } from "../../../src/features/logs/saved/find-saved-logs.ts";
import { SavedLogFiles } from "../../../src/features/logs/saved/io/saved-log-files.ts";
import { withOriginLabel } from "../../../src/features/logs/saved/log-origin.ts";
import { LogSaver } from "../../../src/features/logs/saved/log-saver.ts";
import { SavedLogStore } from "../../../src/features/logs/saved/saved-log-store.ts";
import { TaskLogs } from "../../../src/features/logs/task-logs.ts";
import { Cell, silentLogger as logger, nodeId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import {
  type ClusterState,
  type Command,
  maxClusterVersion,
  noObservations,
  type Task,
} from "../../../src/model/state/index.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { trustClock } from "../../trusted-clock.ts";

type LogRequest = Parameters<typeof logHandlers.logs.handle>[0];

/** Containers run on `holder`, which is n1. Requests go to n2. */
export function startLogCluster(t: Test) {
  const clock = new VirtualClock();
  const hub = createMemoryNetwork();
  const root = shortDirectory(t);
  const ending = new AbortController();
  const signal: AbortSignal = ending.signal;
  t.teardown(() => ending.abort());

  function startNode(name: string) {
    const self = nodeId(name);
    const state = new Cell<ClusterState>({ ...clusterOf("n1", "n2"), rules: maxClusterVersion });
    const host = new MemoryHost({ clock });
    const runtime = new MemoryRuntime({ host, nodeId: self, clusterId: "c1" });
    const observations = new Cell(noObservations);
    const deps = { self, state, observations, runtime, clock, logger, network: hub.join(self) };
    const directory = join(root, name);
    const files = new SavedLogFiles(directory, logger);
    const store = new SavedLogStore({ state, expiryClock: trustClock(clock) }, files);
    const saver = new LogSaver(deps, store);
    runtime.setRemovalHook((container) => saver.beginSave(container));
    const taskLogs = new TaskLogs({ ...deps, saver });
    const logs = taskLogs.read.bind(taskLogs);
    const findSavedLogs = serveSavedLogs(deps, saver);
    return { state, host, runtime, directory, files, store, saver, logs, findSavedLogs };
  }
  const holder = startNode("n1");
  const reader = startNode("n2");

  function change(update: (state: ClusterState) => ClusterState): void {
    for (const { state } of [holder, reader]) state.set(update(state.get()));
  }
  const submit = (command: Command) => change((state) => applyAll([command], state));
  const deploy = (spec: Partial<ServiceSpec> = {}) =>
    submit({ kind: "put_services", specs: [serviceSpec(spec)], nowMs: clock.now() });
  deploy();

  function open(query: object, within?: readonly string[]): AsyncIterable<LogEntry> {
    const request = { query: routes.logs.query.parse(query), within, signal };
    return logHandlers.logs.handle(request as LogRequest, reader);
  }

  return {
    clock,
    hub,
    signal,
    holder,
    reader,
    change,
    submit,
    deploy,
    open,
    read: (query: object, within?: readonly string[]) =>
      Array.fromAsync(open(query, within), ({ text }) => text),
    pruneTasks: () => change((state) => ({ ...state, tasks: new Map() })),

    /** Adds the task to the state, and runs a container for it that prints these lines. */
    async run(task: Task, lines: readonly string[], { restarts = 0, container = "" } = {}) {
      await clock.advance(1_000);
      change((state) => ({ ...state, tasks: new Map(state.tasks).set(task.id, task) }));
      const labels = makeContainerLabels({
        ...task,
        clusterId: "c1",
        taskId: task.id,
        restarts,
        container,
      });
      const request = {
        taskId: task.id,
        name: formatEngineName(labels),
        template: template(),
        labels,
      };
      const id = await holder.runtime.run(withOriginLabel(holder.state.get(), request), { signal });
      for (const line of lines) holder.host.print(id, "stdout", line);
      return id;
    },

    async remove(containerId: string): Promise<void> {
      holder.host.crash(containerId, 1);
      await holder.runtime.remove(containerId, { signal });
    },
  };
}
