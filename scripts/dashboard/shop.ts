// A sample cluster with a shop application and simulated traffic, for dashboard screenshots.

import { existsSync, globSync, mkdirSync, writeFileSync } from "node:fs";
import http from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { AlertView } from "../../src/api/contract/index.ts";
import { DemoNode } from "../demo/cluster.ts";

type Service = {
  readonly version: string;
  readonly replicas?: number;
  readonly cpus?: number;
  readonly memory?: string;
  /** Requests per second. If set, the service also gets an ingress host. */
  readonly rate?: number;
  readonly environment?: Readonly<Record<string, string>>;
  /** Extra keys of the `deploy` section; `more` has those of the service itself. */
  readonly deploy?: object;
  readonly more?: object;
};

const nightly = { "x-schedule": { cron: "0 3 * * *" } };

const defaults: Readonly<Record<string, Service>> = {
  "shop/web": { version: "12.3.1", replicas: 5, rate: 14, environment: { DELAY_MS: "6" } },
  "shop/api": { version: "4.12.0", replicas: 3, rate: 9, cpus: 0.25, memory: "512M" },
  "shop/cart": { version: "2.0.4", replicas: 2, rate: 3 },
  "shop/checkout": {
    ...{ version: "2.3.1", replicas: 4, rate: 12 },
    environment: { DELAY_MS: "14", PAY_HOST: "pay.example" },
  },
  "shop/search": { version: "7.1.0", replicas: 2, rate: 4, cpus: 0.5, memory: "2G" },
  "shop/mailer": { version: "1.3.0", environment: { SMTP_URL: "smtp://mail.example" } },
  "shop/report": { version: "0.8.2", more: nightly },
  "data/store": { version: "17.2", cpus: 0.5, memory: "4G" },
  "data/cache": { version: "7.4", memory: "1G" },
  "ops/backup": { version: "1.1.0", more: nightly },
};

/** Five real daemons on loopback that run the shop as plain processes. */
export class Shop implements AsyncDisposable {
  readonly nodes: readonly [DemoNode, DemoNode, DemoNode, DemoNode, DemoNode];
  readonly #directory: string;
  readonly #services = new Map(Object.entries(defaults));
  readonly #stop = new AbortController();
  readonly #signal: AbortSignal;
  #isOpen = false;

  /** `network` is `127.0.N`. `signal` aborts every wait. */
  constructor(directory: string, network: string, signal: AbortSignal) {
    this.#signal = signal;
    this.#directory = directory;
    // To the process runtime, an image is a command.
    mkdirSync(join(directory, "bin"), { recursive: true });
    process.env["PATH"] = `${join(directory, "bin")}:${process.env["PATH"]}`;
    const createNode = (number: number) =>
      new DemoNode({
        ...{ name: `n${number}`, address: `${network}.${number}`, directory, runtime: "process" },
        flags: [`--label=zone=${"abcab"[number - 1]}`, "--timing=wan"],
      });
    this.nodes = [createNode(1), createNode(2), createNode(3), createNode(4), createNode(5)];
  }

  async startNodes(): Promise<void> {
    const [first, ...others] = this.nodes;
    await first.start(undefined);
    await first.skein("cluster-name", "shop-prod");
    const token = (await first.skein("token", "create")).stdout.trim();
    for (const node of others) await node.start({ seed: `${first.address}:7946`, token });
  }

  /** Deploys the shop and starts its traffic. Idempotent. */
  async open(): Promise<void> {
    if (this.#isOpen) return;
    this.#isOpen = true;
    for (const namespace of ["data", "ops", "shop"]) await this.#up(namespace);
    void this.#generateTraffic().catch(() => undefined);
  }

  /** Deploys a service with these overrides of its defaults. */
  async change(id: string, overrides: Partial<Service>, ...flags: string[]): Promise<void> {
    this.#services.set(id, { ...(defaults[id] as Service), ...overrides });
    await this.#up(id.split("/")[0] ?? "", ...flags);
  }

  async runTraffic(seconds: number): Promise<void> {
    await sleep(1_000 * seconds, undefined, { signal: this.#signal });
  }

  /** Kills a node's daemon and stops its proxy. */
  async killNode(index: number): Promise<void> {
    await this.nodes[index]?.stop("SIGKILL");
    await this.nodes[index]?.remove();
  }

  async waitForAlerts(test: (all: readonly AlertView[]) => boolean): Promise<void> {
    const signal = AbortSignal.timeout(180_000);
    for (;;) {
      const all = await this.nodes[0].get<AlertView[]>("/v1/attention");
      if (all !== undefined && test(all)) return;
      if (signal.aborted)
        throw new Error(`Timed out waiting for alerts; current: ${JSON.stringify(all)}`);
      await this.runTraffic(0.5);
    }
  }

  async #up(namespace: string, ...flags: string[]): Promise<void> {
    const services = [...this.#services]
      .filter(([id]) => id.startsWith(`${namespace}/`))
      .map(([id, service]) => [
        id.slice(namespace.length + 1),
        this.#toComposeService(id, service),
      ]);
    const file = join(this.#directory, `${namespace}.yaml`);
    writeFileSync(
      file,
      JSON.stringify({ name: namespace, services: Object.fromEntries(services) }),
    );
    const { status, stderr } = await this.nodes[0].skein("up", "-f", file, ...flags);
    if (status !== 0) throw new Error(stderr);
  }

  #toComposeService(id: string, service: Service): object {
    const { version, replicas = 1, cpus = 0.1, memory = "256M", rate, environment } = service;
    const image = `${id.replace("/", "-")}:${version}`;
    const program = join(import.meta.dirname, "shop-program.mjs");
    const script = `#!/bin/sh\nNAME=${image} exec '${process.execPath}' '${program}'\n`;
    const file = join(this.#directory, "bin", image);
    // Rewriting the file would make it a new image.
    if (!existsSync(file)) writeFileSync(file, script, { mode: 0o755 });
    return {
      ...{ image, environment, stop_grace_period: "2s" },
      ...(rate && { "x-ingress": [{ host: hostOf(id), port: 8080, tls: "off" }] }),
      ...(rate && { "x-healthcheck": { http: ":8080/health", interval: "5s", timeout: "5s" } }),
      deploy: {
        replicas,
        resources: { reservations: { cpus: String(cpus), memory } },
        update_config: { order: "start-first", monitor: "2s" },
        ...service.deploy,
      },
      ...service.more,
    };
  }

  /** Sends requests at a slowly varying rate. */
  async #generateTraffic(): Promise<void> {
    const agent = new http.Agent({ keepAlive: true, maxSockets: 32 });
    const { signal } = this.#stop;
    signal.addEventListener("abort", () => agent.destroy());
    const paths = ["/orders", "/products", "/customers", "/basket"];
    for (let tick = 0; ; tick += 1) {
      const loadFactor = 1 + 0.25 * Math.sin(tick / 170) + 0.08 * Math.sin(tick / 29);
      for (const [id, { rate = 0 }] of this.#services) {
        for (let left = (rate * loadFactor) / 4 - Math.random(); left > 0; left -= 1) {
          const path = `${paths[tick % paths.length]}/${Math.floor(Math.random() * 90_000)}`;
          const target = { host: this.nodes[tick % 2]?.address, port: 8080, path, agent };
          http
            .get({ ...target, headers: { host: hostOf(id) } }, (response) => response.resume())
            .on("error", () => undefined);
        }
      }
      await sleep(250, undefined, { signal });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    // Tasks outlive their daemons, and stopping them needs a quorum.
    await Promise.allSettled(
      this.nodes.map(async (node) => (await node.get("/v1/status")) ?? node.start(undefined)),
    );
    const isEmpty = await this.#removeServices();
    await Promise.all(this.nodes.map((node) => node.remove()));
    if (!isEmpty) throw new Error(`Some tasks are still running; see ${this.#directory}.`);
  }

  /** Retries, because restarted nodes need time to form a quorum and stop their tasks. */
  async #removeServices(): Promise<boolean> {
    const hasTasks = ({ dataDirectory }: DemoNode) =>
      globSync("**/containers/*", { cwd: dataDirectory }).length > 0;
    for (let tries = 0; tries < 30 && this.nodes.some(hasTasks); tries += 1) {
      for (const name of ["shop", "data", "ops"]) await this.nodes[0].skein("down", "-n", name);
      await sleep(2_000);
    }
    return !this.nodes.some(hasTasks);
  }
}

function hostOf(id: string): string {
  return `${id.split("/")[1]}.shop.localhost`;
}
