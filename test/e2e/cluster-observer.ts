import type { ApiClient } from "../../src/api/client/client.ts";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import type { NodeView, TaskView } from "../../src/api/contract/index.ts";
import { formatLogTail, until, type WaitOptions } from "../until.ts";
import type { TestScope } from "./directory.ts";
import { untilMembersReady } from "./readiness.ts";
import type { CommandResult, TestHosts } from "./test-hosts.ts";

const requestTimeoutMs = 5_000;
export const defaultSocket = "/run/skein/skein.sock";

/** Daemon flags: the same on every host, or by host number. */
type DaemonFlags = readonly string[] | ((number: number) => readonly string[]);

/** Starts a cluster on test hosts, and observes it from outside, as an operator would. */
export class ClusterObserver {
  readonly #t: TestScope;
  readonly #hosts: TestHosts;
  readonly #numbers: readonly number[];
  readonly #hostFlags: readonly string[];
  readonly #socketPath: string;

  /** `socketPath` is needed if the daemons use a non-default data directory. */
  constructor(
    t: TestScope,
    hosts: TestHosts,
    numbers: readonly number[],
    { socketPath }: { readonly socketPath?: string } = {},
  ) {
    this.#hostFlags = socketPath === undefined ? [] : [`--host=${socketPath}`];
    this.#socketPath = socketPath ?? defaultSocket;
    this.#t = t;
    this.#hosts = hosts;
    this.#numbers = numbers;
  }

  /**
   * Starts a daemon on each of the `members`, and waits until their cluster is ready. The first
   * member creates the cluster.
   */
  async startCluster(
    options: { readonly flags?: DaemonFlags; readonly members?: readonly number[] } = {},
  ): Promise<void> {
    const { flags = [], members = this.#numbers } = options;
    const [first, ...others] = members;
    if (first === undefined) throw new Error("a cluster needs at least one host");
    this.#hosts.startDaemon(first, ...flagsFor(first, flags));
    await this.untilReady([first]);
    if (others.length > 0) await this.joinCluster([first], others, { flags });
  }

  /**
   * Joins the `newcomers` through the first of the `members`, and waits until all are ready. Returns
   * the join token.
   */
  async joinCluster(
    members: readonly number[],
    newcomers: readonly number[],
    { flags = [] }: { readonly flags?: DaemonFlags } = {},
  ): Promise<string> {
    const [seed] = members;
    if (seed === undefined) throw new Error("there is no member to join through");
    const { status, stdout, stderr } = await this.skein(seed, "token", "create");
    if (status !== 0) throw new Error(`skein token create on m${seed}: ${stderr}`);
    const token = stdout.trim();
    const joining = ["--join", `${this.#hosts.address(seed)}:7946`, "--token", token];
    for (const number of newcomers) {
      this.#hosts.startDaemon(number, ...flagsFor(number, flags), ...joining);
    }
    await this.untilReady([...members, ...newcomers]);
    return token;
  }

  /** Waits until the cluster consists of the `members` and is ready: see `untilMembersReady`. */
  async untilReady(members: readonly number[] = this.#numbers): Promise<void> {
    await untilMembersReady(
      members.map((number) => ({ name: `m${number}`, listNodes: () => this.nodes(number) })),
      { describe: () => this.#describeLogs([...this.#numbers, ...members]) },
    );
  }

  /** Waits with the shared `until`, and adds the hosts' logs to a timeout. Returns the elapsed ms. */
  async until(
    what: string,
    timeoutMs: number,
    test: () => boolean | Promise<boolean>,
    options: Omit<WaitOptions, "timeoutMs"> = {},
  ): Promise<number> {
    const from = performance.now();
    const describe = async () =>
      `${(await options.describe?.()) ?? ""}\n${this.#describeLogs(this.#numbers)}`.trim();
    await until(what, test, { ...options, timeoutMs, describe });
    const tookMs = Math.round(performance.now() - from);
    this.#t.comment(`${what}: after ${tookMs} ms`);
    return tookMs;
  }

  /** Runs the CLI on a host. */
  async skein(from: number, ...args: readonly string[]): Promise<CommandResult> {
    // Flags after the service name would go to the command in the container.
    const at = args[0] === "exec" ? 1 : args.length;
    return await this.#hosts.skein(from, ...args.toSpliced(at, 0, ...this.#hostFlags));
  }

  /** Empty while the daemon does not respond. */
  async nodes(from: number): Promise<readonly NodeView[]> {
    return await this.#query(from, (api, signal) => api.call("listNodes", { signal }));
  }

  /** Whether this host's daemon sees every node as ready, and every daemon responds. */
  async seesAllReady(from: number): Promise<boolean> {
    const list = await this.nodes(from);
    const isComplete = list.length === this.#numbers.length;
    const areReady = list.every(({ status }) => status === "ready");
    return isComplete && areReady && (await this.#allRespond());
  }

  /** The number of voters, including the leader. */
  async voters(from: number): Promise<number> {
    const list = await this.nodes(from);
    return list.filter(({ role }) => role === "leader" || role === "voter").length;
  }

  /** The leader's host number, or 0 if none is known. */
  async leader(from: number): Promise<number> {
    const list = await this.nodes(from);
    return Number(list.find(({ role }) => role === "leader")?.name.slice(1) ?? 0);
  }

  /** Tasks that should run. */
  async tasks(from: number): Promise<readonly TaskView[]> {
    const list = await this.#query(from, (api, signal) => api.call("listTasks", { signal }));
    return list.filter(({ desired }) => desired === "running");
  }

  /**
   * Whether every daemon sees all nodes ready and the same `count` running tasks, and the engines run
   * exactly those. A count of containers alone is also right just before a replacement starts.
   */
  async hasSettled(count: number): Promise<boolean> {
    const areReady = await Promise.all(this.#numbers.map((from) => this.seesAllReady(from)));
    const containers = this.allContainers();
    const views = await Promise.all(this.#numbers.map((from) => this.tasks(from)));
    const isRunning = ({ status, containerId }: TaskView) =>
      status === "running" && containers.includes(containerId ?? "");
    return (
      areReady.every(Boolean) &&
      containers.length === count &&
      views.every((tasks) => tasks.length === count && tasks.every(isRunning))
    );
  }

  /** The running task containers by host, according to the engines: the ground truth. */
  containers(on: readonly number[] = this.#numbers): ReadonlyMap<number, readonly string[]> {
    const filter = ["--no-trunc", "--filter", "label=skein.task"];
    return new Map(
      on.map((number) => {
        const { stdout } = this.#hosts.docker(number, "ps", "-q", ...filter);
        return [number, stdout.split("\n").filter((id) => id !== "")] as const;
      }),
    );
  }

  allContainers(on?: readonly number[]): readonly string[] {
    return [...this.containers(on).values()].flat();
  }

  /** A starting daemon is ready and votes, in the others' view, shortly before its API opens. */
  async #allRespond(): Promise<boolean> {
    const views = await Promise.all(this.#numbers.map((from) => this.nodes(from)));
    return views.every((view) => view.length > 0);
  }

  #describeLogs(numbers: readonly number[]): string {
    return [...new Set(numbers)]
      .map((number) => formatLogTail(`m${number}`, this.#hosts.daemonLog(number)))
      .join("\n");
  }

  /** Queries the daemon's socket directly, which avoids a CLI process per request. */
  async #query<T>(
    from: number,
    request: (api: ApiClient, signal: AbortSignal) => Promise<readonly T[]>,
  ): Promise<readonly T[]> {
    const path = this.#hosts.pathOf(from, this.#socketPath);
    const api = createApiClient(socketTransport(path));
    return await request(api, AbortSignal.timeout(requestTimeoutMs)).catch(() => []);
  }
}

function flagsFor(number: number, flags: DaemonFlags): readonly string[] {
  return typeof flags === "function" ? flags(number) : flags;
}
