import type { ContainerRequest, ContainerRuntime } from "../../agent/runtime/index.ts";
import {
  type Abortable,
  Cell,
  type Clock,
  type ReadableCell,
  type TaskId,
  whenCell,
} from "../../lib/index.ts";
import {
  type ClusterState,
  type Observations,
  statusOf,
  taskAddress,
} from "../../model/state/index.ts";
import { askerDomain, type NamesStatus } from "../discovery/index.ts";

/** A container of which no address is reported so long after its start has ended again. */
const reportedWithinMs = 5_000;

type Starting = ReadonlySet<TaskId>;

type StartGateOptions = {
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly status: ReadableCell<NamesStatus | undefined>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

/**
 * Starts no container before the proxy is ready for it. Its address is known only once it runs: so
 * the machine's rules have to expect it, or it would be under none for its first moments.
 */
export class StartGate {
  /** Tasks that start a container, until its address is reported. */
  readonly starting = new Cell<Starting>(new Set());
  /** The same as the proxy has last confirmed it. */
  readonly confirmed = new Cell<Starting>(new Set());
  readonly #options: StartGateOptions;
  /** The next container of a task may start before the last one is done with. */
  readonly #requests = new Set<ContainerRequest>();

  constructor(options: StartGateOptions) {
    this.#options = options;
  }

  async run(
    runtime: Pick<ContainerRuntime, "run">,
    request: ContainerRequest,
    { signal }: Abortable,
  ): Promise<string> {
    const { state, observations, status } = this.#options;
    const task = state.get().tasks.get(request.taskId);
    if (task === undefined || state.get().addresses === undefined)
      return await runtime.run(request, { signal });
    using leaving = new DisposableStack();
    this.#change(() => this.#requests.add(request));
    leaving.defer(() => this.#change(() => this.#requests.delete(request)));
    const mayStart = () => whenCell(this.confirmed, (tasks) => tasks.has(task.id), { signal });
    // Where the resolver is known already, the engine creates the container while the rules change.
    if (status.get()?.resolver === undefined) await mayStart();

    const resolver = status.get()?.resolver;
    if (resolver === undefined) return await runtime.run(request, { signal });
    const names = {
      resolver,
      askerDomain: askerDomain(task.id),
      address: taskAddress(state.get(), task),
    };
    const placeOf = (seen: Observations) => {
      const network = statusOf(seen, task)?.network;
      return network && `${network.address} ${network.pid}`;
    };
    const before = placeOf(observations.get());
    const id = await runtime.run({ ...request, names }, { mayStart, signal });
    if (request.networkOf === undefined && request.template.networkMode === undefined) {
      this.#leaveWhen((seen) => (placeOf(seen) ?? before) !== before, leaving.move());
    }
    return id;
  }

  #change(change: () => unknown): void {
    change();
    this.starting.set(new Set(this.#requests.values().map(({ taskId }) => taskId)));
  }

  /** In the very turn of the report: then one change of the rules tells of both. */
  #leaveWhen(isReported: (seen: Observations) => boolean, leaving: DisposableStack): void {
    const { observations, clock } = this.#options;
    const leave = () => leaving.dispose();
    const look = () => {
      if (isReported(observations.get())) leave();
    };
    const over = leaving.adopt(new AbortController(), (each) => each.abort());
    const signal = AbortSignal.any([over.signal, this.#options.signal]);
    clock.sleep(reportedWithinMs, { signal }).then(leave, leave);
    leaving.defer(observations.subscribe(look));
    look();
  }
}
