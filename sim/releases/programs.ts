// The programs in the containers of the release simulation, and the record of what they have done.

import { RuntimeError } from "../../src/agent/runtime/errors.ts";
import {
  type ContainerRequest,
  containerLabels,
  type MemoryProcess,
} from "../../src/agent/runtime/index.ts";
import { type ServiceKey, splitServiceKey } from "../../src/lib/index.ts";
import type { StorageHost } from "../storage/cluster.ts";
import type { StorageContext } from "../storage/context.ts";
import { type Flaw, type Project, tagOf, versionOf } from "./project.ts";

/** One run of a container, from its start to its exit. */
export type Run = {
  readonly service: string;
  readonly version: string;
  readonly tag: number;
  readonly flaw: Flaw | undefined;
  readonly host: StorageHost;
  readonly containerId: string;
  readonly request: ContainerRequest;
  readonly startedAtMs: number;
  readonly readyAtMs: number;
  isStopping?: true;
  /** Set if the program ran until it was done, or until it failed by itself. */
  exitCode?: number;
  endedAtMs?: number;
};

export type RunObserver = {
  /** Called before the run is recorded. */
  onStart(run: Run): void;
  /** Called when Skein signals or removes a running container. */
  onStop(run: Run): void;
};

/** Shorter than every monitor period, even twice over. */
const crashAfterMs = 400;

export class Programs {
  /** Oldest first. */
  readonly runs: Run[] = [];
  readonly running = new Set<Run>();
  readonly observers: RunObserver[] = [];
  readonly #context: StorageContext;
  readonly #project: Project;

  constructor(context: StorageContext, project: Project) {
    this.#context = context;
    this.#project = project;
  }

  watch({ engine: { backend }, name }: StorageHost): void {
    backend.subscribe(() => {
      for (const run of this.running) {
        const container = backend.find(run.containerId);
        if (run.host.name !== name || container?.state.kind === "running") continue;
        if (container === undefined) this.#stop(run);
        run.endedAtMs = this.#context.now;
        this.running.delete(run);
        this.#trace(run, `ends (${run.exitCode ?? "interrupted"})`);
      }
    });
  }

  runningOf(service: string): readonly Run[] {
    return [...this.running].filter((run) => run.service === service);
  }

  /** A flawed version may pass its health check for a moment, but does not serve. */
  serves(run: Run): boolean {
    return run.flaw === undefined && !run.isStopping && run.readyAtMs <= this.#context.now;
  }

  isHealthy({ taskId }: ContainerRequest): boolean {
    const run = this.running.values().find(({ request }) => request.taskId === taskId);
    return run !== undefined && run.readyAtMs <= this.#context.now;
  }

  /** @throws if the engine cannot start the container. */
  checkStart(request: ContainerRequest): void {
    if (this.#project.flawOf(serviceOf(request), request.template) === "cannot start")
      throw new RuntimeError("invalid_request", "The executable file was not found.");
  }

  start(host: StorageHost, { containerId, request, exit, onSignal }: MemoryProcess): void {
    const context = this.#context;
    const { template } = request;
    const service = serviceOf(request);
    const flaw = this.#project.flawOf(service, template);
    const warmMs = template.healthCheck ? context.pickOne([0, 500, 2_500]) : 0;
    const run: Run = {
      service,
      version: versionOf(template),
      tag: tagOf(template),
      flaw,
      host,
      containerId,
      request,
      startedAtMs: context.now,
      readyAtMs: flaw === "is unhealthy" ? Infinity : context.now + warmMs,
    };
    const endAfter = (ms: number, exitCode: number) =>
      context.after(ms, () => {
        if (!this.running.has(run)) return;
        if (!run.isStopping) run.exitCode = exitCode;
        exit(exitCode);
      });
    if (this.#project.migrations.includes(service))
      endAfter(context.pickOne([300, 3_000, 12_000]), this.#fails(run) ? 1 : 0);
    else if (flaw === "crashes") endAfter(crashAfterMs, 1);
    onSignal(() => {
      this.#stop(run);
      endAfter(context.pickOne([1, 500, 3_000]), 143);
    });
    this.#trace(run, "starts");
    for (const observer of this.observers) observer.onStart(run);
    this.runs.push(run);
    this.running.add(run);
  }

  #fails({ flaw, service, tag }: Run): boolean {
    if (flaw !== "fails once") return flaw === "fails";
    return !this.runs.some((run) => run.service === service && run.tag === tag);
  }

  #stop(run: Run): void {
    if (run.isStopping) return;
    this.#trace(run, "is told to stop");
    for (const observer of this.observers) observer.onStop(run);
    run.isStopping = true;
  }

  #trace(run: Run, event: string): void {
    this.#context.trace.line(() => `${describeRun(run)} ${event}`);
  }
}

export function describeRun({ service, version, host }: Run): string {
  return `${service} (${version}) on ${host.name}`;
}

function serviceOf({ labels }: ContainerRequest): string {
  return splitServiceKey(labels[containerLabels.service] as ServiceKey).name;
}
