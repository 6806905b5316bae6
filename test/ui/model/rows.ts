import type { ApiClient } from "../../../src/api/client/client.ts";
import type {
  AlertView,
  LiveNode,
  LiveService,
  LiveTask,
  LogEntry,
  WatchDocument,
} from "../../../src/api/contract/index.ts";
import { Wakeup } from "../../../src/lib/index.ts";
import { Mirror } from "../../../src/ui/model/index.ts";

/** Watch row fixtures, and a scripted daemon. */

export const now = "2026-03-01T12:00:00.000Z";
export const ago = (seconds: number) => new Date(Date.parse(now) - seconds * 1_000).toISOString();

export function service(name: string, more: Partial<LiveService> = {}): LiveService {
  const { namespace = "shop", desired = 2 } = more;
  return {
    ...{ id: `${namespace}/${name}`, namespace, name, mode: "replicated", image: `${name}:1` },
    ...{ desired, running: desired, updated: desired, completed: 0, stopping: 0, unplaced: 0 },
    ...{ revision: 1, version: 7, rollout: "normal", pauseCause: null, isStopped: false },
    canRollBack: (more.revision ?? 1) > 1,
    ...{ endpoints: [], updatedAt: ago(7_200), nextDueAt: null },
    ...more,
  };
}

/** `web.2` */
export function task(name: string, more: Partial<LiveTask> = {}): LiveTask {
  const [of = "", slot] = name.split(".");
  return {
    ...{ id: `id-${name}`, name, namespace: "shop", service: of, slot: Number(slot), revision: 1 },
    ...{ desired: "running", status: "running", health: "none", run: null, isStandby: false },
    ...{ restarts: 0, node: "n1", exitCode: null, message: "", createdAt: ago(600) },
    ...more,
  };
}

export function node(name: string, more: Partial<LiveNode> = {}): LiveNode {
  return {
    ...{ id: `id-${name}`, name, status: "ready", eligibility: "active", role: "voter", tasks: 2 },
    ...{ address: "10.0.0.1:7946", labels: {}, version: "1.0.0" },
    cpu: { capacityMillis: 4_000, reservedMillis: 3_000 },
    memory: { capacityBytes: 2 ** 33, reservedBytes: 2 ** 30 },
    ...more,
  };
}

export function alertRow(object: string, more: Partial<AlertView> = {}): AlertView {
  return {
    ...{ id: object, object, severity: "broken", reason: "no_place", namespace: "shop", tasks: 1 },
    ...{ since: ago(300), cause: "It is broken.", remedy: "Fix it.", actions: [] },
    ...more,
  };
}

export function logEntry(text: string, seconds: number, more: Partial<LogEntry> = {}): LogEntry {
  const source = { namespace: "shop", task: "web.1", node: "n1" };
  return { ...source, time: ago(-seconds), stream: "stdout", text, ...more };
}

export const cluster = {
  ...{ id: "abc", name: "prod", version: "1.0.0", node: "n1", leader: "n1" },
  quorum: { hasQuorum: true, votersAlive: 3, voters: 3, maxVoters: 5 },
};

export const put = <T>(...rows: T[]) => ({ put: rows, gone: [] as string[] });

export function document(
  kind: WatchDocument["kind"],
  more: Partial<WatchDocument> = {},
): WatchDocument {
  return { kind, index: "1", time: now, ...(kind === "snapshot" && { cluster }), ...more };
}

export function mirrorOf(snapshot: Partial<WatchDocument>): Mirror {
  const mirror = new Mirror();
  mirror.apply(document("snapshot", snapshot));
  return mirror;
}

/** A stream that a test writes to. Writing an error ends it. */
export class Pipe<T> {
  readonly #waiting: (T | Error)[] = [];
  readonly #wakeup = new Wakeup();

  write(...items: (T | Error)[]): void {
    this.#waiting.push(...items);
    this.#wakeup.wake();
  }

  async *read(signal: AbortSignal): AsyncIterable<T> {
    signal.addEventListener("abort", () => this.#wakeup.wake());
    for (;;) {
      signal.throwIfAborted();
      const item = this.#waiting.shift();
      if (item instanceof Error) throw item;
      if (item !== undefined) yield item;
      else {
        this.#wakeup.reset();
        await this.#wakeup.next();
      }
    }
  }
}

type Request = { params?: object; query?: object; body?: object; signal: AbortSignal };

/** Responds by route and records the requests. Each stream gets its own pipe. */
export class ScriptedDaemon {
  readonly received: (Request & { readonly route: string })[] = [];
  readonly responses: Record<string, unknown> = {};
  readonly #pipes = new Map<string, Pipe<unknown>>();

  readonly client = {
    call: async (route: string, request: Request) => {
      this.received.push({ route, ...request });
      const response = this.responses[route] ?? new Error(`no response for ${route}`);
      if (response instanceof Error) throw response;
      return await response;
    },
    stream: (route: string, request: Request) => {
      this.received.push({ route, ...request });
      const pipe = new Pipe();
      this.#pipes.set(route, pipe);
      return pipe.read(request.signal);
    },
  } as unknown as Pick<ApiClient, "call" | "stream">;

  /** Sends to the route's newest stream. */
  send(route: string, ...documents: unknown[]): void {
    const pipe = this.#pipes.get(route);
    if (pipe === undefined) throw new Error(`no open stream for ${route}`);
    pipe.write(...documents);
  }

  requests(route: string): readonly Request[] {
    return this.received.filter((each) => each.route === route);
  }
}

export const emptyPlan = { services: [], pending: [], isComplete: true };
