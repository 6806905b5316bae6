// Delays each container start until the proxy's firewall rules are ready for it.

import type {
  ContainerRequest,
  ContainerRunOptions,
  ContainerRuntime,
} from "../../agent/runtime/index.ts";
import { Cell, type Clock, type ReadableCell, type TaskId, whenCell } from "../../lib/index.ts";
import {
  type ClusterState,
  type Observations,
  statusOf,
  taskAddress,
} from "../../model/state/index.ts";
import { isIsolated, resolveTaskPolicy } from "../../model/state/policies/task-policy.ts";
import { type DiscoveryStatus, taskSearchDomain } from "../discovery/index.ts";

/** A container that reports no address within this time is assumed to have exited. */
const reportTimeoutMs = 5_000;

type Starting = ReadonlySet<TaskId>;

type StartGateOptions = {
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly status: ReadableCell<DiscoveryStatus | undefined>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

/**
 * A container's address is known only once it runs. The host's rules must therefore restrict
 * unknown addresses first, or the container would briefly run without network isolation.
 */
export class StartGate {
  /** Tasks that are starting a container whose address has not been reported yet. */
  readonly starting = new Cell<Starting>(new Set());
  /** The value of `starting` that the proxy last confirmed. */
  readonly confirmed = new Cell<Starting>(new Set());
  readonly #options: StartGateOptions;
  /** Tracked per request, since the container starts of one task can overlap. */
  readonly #requests = new Set<ContainerRequest>();

  constructor(options: StartGateOptions) {
    this.#options = options;
  }

  async run(
    runtime: Pick<ContainerRuntime, "run">,
    request: ContainerRequest,
    options: ContainerRunOptions,
  ): Promise<string> {
    const { signal } = options;
    const { state, observations, status } = this.#options;
    const task = state.get().tasks.get(request.taskId);
    if (task === undefined || state.get().addresses === undefined)
      return await runtime.run(request, options);
    const sandbox = request.pod?.bridgeAddress;
    if (sandbox !== undefined && isIsolated(resolveTaskPolicy(state.get(), task))) {
      // Only a table that is planned after the report filters the sandbox, however late that is.
      await whenCell(observations, (now) => statusOf(now, task)?.network?.address === sandbox, {
        signal,
      });
      await whenCell(this.confirmed, (tasks) => !tasks.has(task.id), { signal });
    }
    using cleanup = new DisposableStack();
    this.#change(() => this.#requests.add(request));
    cleanup.defer(() => this.#change(() => this.#requests.delete(request)));
    const mayStart = () => whenCell(this.confirmed, (tasks) => tasks.has(task.id), { signal });
    // If the resolver is already known, the engine creates the container while the rules change.
    if (status.get()?.resolver === undefined) await mayStart();

    const resolver = status.get()?.resolver;
    if (resolver === undefined) return await runtime.run(request, options);
    const discovery = {
      resolver,
      clientDomain: taskSearchDomain(task.id),
      address: taskAddress(state.get(), task),
    };
    const networkKeyOf = (observed: Observations) => {
      const network = statusOf(observed, task)?.network;
      return network && `${network.address} ${network.pid}`;
    };
    const before = networkKeyOf(observations.get());
    const id = await runtime.run({ ...request, discovery }, { ...options, mayStart });
    if (request.networkOf === undefined && request.template.networkMode === undefined) {
      this.#releaseWhen(
        (observed) => (networkKeyOf(observed) ?? before) !== before,
        cleanup.move(),
      );
    }
    return id;
  }

  #change(change: () => unknown): void {
    change();
    this.starting.set(new Set(this.#requests.values().map(({ taskId }) => taskId)));
  }

  /** Releases synchronously with the report, so that a single rule update covers both. */
  #releaseWhen(isReported: (observed: Observations) => boolean, cleanup: DisposableStack): void {
    const { observations, clock } = this.#options;
    const release = () => cleanup.dispose();
    const check = () => {
      if (isReported(observations.get())) release();
    };
    const done = cleanup.adopt(new AbortController(), (each) => each.abort());
    const signal = AbortSignal.any([done.signal, this.#options.signal]);
    clock.sleep(reportTimeoutMs, { signal }).then(release, release);
    cleanup.defer(observations.subscribe(check));
    check();
  }
}
