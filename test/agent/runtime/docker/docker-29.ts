// A model of Docker 29's container life cycle, whose daemon no Debian suite has.

import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { ContainerCreateOptions } from "dockerode";
import type { Test } from "tap";
import { shortDirectory } from "../../../e2e/directory.ts";

type Reply = readonly [status: number, body?: object];
type PortBindings = Record<string, readonly { readonly HostPort: string }[]>;

type ModelContainer = {
  readonly id: string;
  readonly config: ContainerCreateOptions;
  name: string;
  status: "created" | "running" | "exited";
  error: string;
  isAttached: boolean;
  finishedAt: string;
};

const notFound: Reply = [404, { message: "not found" }];

/**
 * Serves the requests that start, stop and list containers. Unlike earlier versions, Docker 29 drops
 * the network from a container's record when its port cannot be bound, and then starts the container
 * without a network.
 */
export class Docker29 {
  readonly socketPath: string;
  readonly #containers = new Set<ModelContainer>();
  readonly #eventStreams = new Set<ServerResponse>();
  /** Makes the creation of containers fail, as on a full disk. */
  refusesCreation = false;
  #created = 0;
  #bridgeId = "bridge-1";
  #hasLiveRestore = false;

  static async start(t: Test): Promise<Docker29> {
    const engine = new Docker29(join(shortDirectory(t), "engine.sock"));
    const server = createServer(async (request, response) => {
      const url = new URL(request.url?.replace(/^\/v[\d.]+/, "") ?? "", "http://engine");
      const body = await text(request);
      if (url.pathname === "/events") {
        engine.#eventStreams.add(response);
        response.flushHeaders();
        return;
      }
      const [status, reply] = engine.#handle(request.method ?? "", url, body);
      response.writeHead(status).end(reply && JSON.stringify(reply));
    }).listen(engine.socketPath);
    await once(server, "listening");
    t.teardown(() => server.close().closeAllConnections());
    return engine;
  }

  private constructor(socketPath: string) {
    this.socketPath = socketPath;
  }

  disconnect(id: string): void {
    for (const container of this.#containers) if (container.id === id) container.isAttached = false;
  }

  /** The stopping engine does not have the setting yet, so it stops its containers. */
  restartWithLiveRestore(): void {
    for (const container of this.#containers) stop(container);
    this.#hasLiveRestore = true;
    this.#bridgeId = "bridge-2";
    for (const stream of this.#eventStreams) stream.end();
    this.#eventStreams.clear();
  }

  #handle(method: string, { pathname, searchParams }: URL, body: string): Reply {
    const name = searchParams.get("name") ?? "";
    switch (pathname) {
      case "/version":
        return [200, { Version: "29.1.0", ApiVersion: "1.52", MinAPIVersion: "1.44" }];
      case "/info":
        return [200, { LiveRestoreEnabled: this.#hasLiveRestore }];
      case "/networks":
        return [200, [{ Name: "bridge", Id: this.#bridgeId }]];
      case "/containers/json":
        return [200, [...this.#containers].map(summarize)];
      case "/containers/create":
        return this.#create(name, JSON.parse(body));
    }
    const [, kind, key, action] = pathname.split("/");
    if (kind === "images") return [200, { Config: {} }];
    const container = [...this.#containers].find((each) =>
      [each.id, each.name].includes(key ?? ""),
    );
    if (kind !== "containers" || container === undefined) return notFound;
    if (action === "json") return [200, inspect(container)];
    if (action === "start") return this.#start(container);
    if (action === "wait") return [200, { StatusCode: 0 }];
    if (action === "rename") container.name = name;
    else if (action === "kill") stop(container);
    else if (method === "DELETE") this.#containers.delete(container);
    else return notFound;
    return [204];
  }

  #create(name: string, config: ContainerCreateOptions): Reply {
    if (this.refusesCreation) return [500, { message: "no space left on device" }];
    if ([...this.#containers].some((container) => container.name === name))
      return [409, { message: `The container name ${name} is already in use` }];
    this.#created += 1;
    const id = String(this.#created).padStart(64, "0");
    const isAttached = config.HostConfig?.NetworkMode === "bridge";
    const state = { status: "created", error: "", finishedAt: "" } as const;
    this.#containers.add({ id, name, config, isAttached, ...state });
    return [201, { Id: id }];
  }

  #start(container: ModelContainer): Reply {
    const running = [...this.#containers].filter(({ status }) => status === "running");
    const taken = listHostPorts(container).find((port) =>
      running.flatMap(listHostPorts).includes(port),
    );
    if (taken !== undefined) {
      container.isAttached = false;
      container.error = `failed to set up container networking: Bind for 0.0.0.0:${taken} failed: port is already allocated`;
      return [500, { message: container.error }];
    }
    container.status = "running";
    container.error = "";
    return [204];
  }
}

function stop(container: ModelContainer): void {
  if (container.status !== "running") return;
  container.status = "exited";
  container.finishedAt = new Date().toISOString();
}

function bindingsOf({ config, isAttached }: ModelContainer): PortBindings {
  return isAttached ? (config.HostConfig?.PortBindings ?? {}) : {};
}

function listHostPorts(container: ModelContainer): readonly string[] {
  return Object.values(bindingsOf(container)).flatMap((all) => all.map(({ HostPort }) => HostPort));
}

function networkSettingsOf(container: ModelContainer) {
  const IPAddress = container.status === "running" ? "172.17.0.2" : "";
  const Networks = container.isAttached ? { bridge: { IPAddress } } : {};
  return { Networks, Ports: bindingsOf(container) };
}

function summarize(container: ModelContainer) {
  const { id, name, status, config } = container;
  const NetworkSettings = networkSettingsOf(container);
  return { Id: id, Names: [`/${name}`], State: status, Labels: config.Labels, NetworkSettings };
}

function inspect(container: ModelContainer) {
  const { id, name, status, error, finishedAt, config } = container;
  return {
    Id: id,
    Name: `/${name}`,
    State: { Status: status, Error: error, FinishedAt: finishedAt },
    Config: { Labels: config.Labels },
    HostConfig: { ...config.HostConfig, LogConfig: { Type: "local", Config: {} } },
    NetworkSettings: networkSettingsOf(container),
  };
}
