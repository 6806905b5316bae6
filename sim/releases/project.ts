// The Compose project of the release simulation, and the flaws of its versions.

import type { ServiceSpec, TaskTemplate } from "../../src/model/spec/index.ts";
import { parseValid } from "../../test/compose/parse.ts";
import type { StorageContext } from "../storage/context.ts";

export const namespace = "shop";
/** Its content is the version of the web server that it was deployed with. */
export const certificate = { kind: "secret", name: "shop_pem" } as const;

/** A migration that `fails once` succeeds when it is run again. */
export type Flaw = "crashes" | "is unhealthy" | "cannot start" | "fails" | "fails once";

type Repository = "app" | "front" | "postgres" | "store";

/** A service of the file. */
export type Entry = {
  readonly repository: Repository;
  readonly hasHealthCheck: boolean;
  readonly failureAction: "rollback" | "pause" | "continue";
  readonly keys: Readonly<Record<string, unknown>>;
  readonly replicas: number;
  config: number;
  /** The host of its route, which a renamed service takes over. */
  host: string;
  /** The file no longer has it. */
  isRemoved?: true;
};

const healthcheck = { test: ["CMD", "check"], interval: "2s", retries: 2, start_period: "4s" };

/** Identifies what a container runs: its image and its configuration. */
export function versionOf({ image, environment }: TaskTemplate): string {
  return `${image}/${environment["CONFIG"]}`;
}

/** A route's path changes with the configuration, so that it shows which version it belongs to. */
export function routePathOf(config: string): string {
  return `/c${config}`;
}

export function tagOf({ image }: Pick<TaskTemplate, "image">): number {
  return Number(image.split(":")[1]);
}

/** The file as the operator edits it. Each seed draws its services and their settings. */
export class Project {
  readonly entries = new Map<string, Entry>();
  readonly tags: Record<Repository, number> = { app: 1, front: 1, postgres: 1, store: 1 };
  /** The names of its jobs, which all change the schema. */
  readonly migrations: string[] = [];
  readonly storeMembers: readonly string[];
  readonly missingImages = new Set<string>();
  readonly #context: StorageContext;
  readonly #storeImage: string;
  readonly #hasOwnFailureActions: boolean;
  readonly #monitor: string;
  readonly #flaws = new Map<string, Flaw>();

  constructor(context: StorageContext) {
    this.#context = context;
    this.#storeImage = context.pickOne(["minio", "mongo"]);
    this.#hasOwnFailureActions = context.chance(0.3);
    this.#monitor = context.pickOne(["3s", "5s"]);
    this.storeMembers = context.pickOne([[], [], ["store1", "store2", "store3"]]);
    for (const name of this.storeMembers) this.#add(name, "store", withVolume(name));
    const hasDatabase = context.chance(0.6);
    if (hasDatabase) this.#add("db", "postgres", withVolume("db"));
    const needed = hasDatabase ? ["db"] : this.storeMembers.slice(0, 1);
    const condition = { condition: "service_healthy", restart: context.chance(0.2) };
    this.#addApplication(Object.fromEntries(needed.map((name) => [name, condition])));
    // Only their image orders this hook and the migrations of the web server.
    const hasHook = context.chance(0.2);
    if (hasHook) this.migrations.push("worker-pre-deploy");
    if (hasHook || context.chance(0.6))
      this.#add("worker", "app", hasHook ? { "x-pre_deploy": { command: ["migrate"] } } : {});
    const front = { depends_on: { web: { condition: "service_healthy" } } };
    // It has a database of its own, which it migrates when it starts.
    if (context.chance(0.5)) this.#add("front", "front", { ...front, ...withVolume("front") });
  }

  /** The long-running services. */
  get servers(): readonly string[] {
    return [...this.entries.keys()].filter((name) => !this.migrations.includes(name));
  }

  isDatabase(name: string): boolean {
    return name === "db" || (this.storeMembers.includes(name) && this.#storeImage === "mongo");
  }

  repositoryOf(name: string): Repository {
    return this.entries.get(name)?.repository ?? "app";
  }

  /** The volumes whose data a service changes. */
  volumesOf(name: string): readonly string[] {
    const owner = this.repositoryOf(name) === "app" ? "db" : name;
    return this.entries.get(owner)?.keys["volumes"] ? [`${namespace}_${owner}`] : [];
  }

  imageOf(repository: Repository): string {
    return `${repository === "store" ? this.#storeImage : repository}:${this.tags[repository]}`;
  }

  addWorker(): string {
    const name = `queue${this.#context.serial()}`;
    this.#add(name, "app", {});
    return name;
  }

  /** Drops a worker from the file. Returns the host of its route. */
  removeWorker(): string | undefined {
    const workers = [...this.entries].filter(
      ([name, { isRemoved }]) => name.startsWith("queue") && !isRemoved,
    );
    const [, entry] = this.#context.pick(workers) ?? [];
    if (entry !== undefined) entry.isRemoved = true;
    return entry?.host;
  }

  /** Gives a service a flaw, either in its current image or only with its current configuration. */
  addFlaw(name: string, flaw: Flaw, where: "image" | "configuration"): void {
    const { repository = "app", config } = this.entries.get(name) ?? {};
    const image = this.imageOf(repository);
    const version = where === "image" ? image : `${image}/${config}`;
    this.#context.trace.line(() => `${name} ${flaw} with ${version}`);
    this.#context.count(`flaw: ${flaw}`);
    this.#flaws.set(`${name} ${version}`, flaw);
  }

  flawOf(name: string, template: TaskTemplate): Flaw | undefined {
    if (this.missingImages.has(template.image)) return "cannot start";
    return (
      this.#flaws.get(`${name} ${template.image}`) ??
      this.#flaws.get(`${name} ${versionOf(template)}`)
    );
  }

  compile(): readonly ServiceSpec[] {
    const services = [...this.entries]
      .filter(([, { isRemoved }]) => !isRemoved)
      .map(([name, entry]) => [name, this.#render(name, entry)]);
    const volumes = this.servers.filter((name) => this.entries.get(name)?.keys["volumes"]);
    const file = {
      name: namespace,
      services: Object.fromEntries(services),
      volumes: Object.fromEntries(volumes.map((name) => [name, {}])),
    };
    return parseValid(JSON.stringify(file)).services.map((spec) => this.#addRoute(spec));
  }

  /** With a route in the file, a task would be ready only once it listens, which none here does. */
  #addRoute(spec: ServiceSpec): ServiceSpec {
    const entry = this.entries.get(spec.name);
    if (entry === undefined || this.migrations.includes(spec.name)) return spec;
    const path = routePathOf(String(entry.config));
    const https = spec.name === "web" && { certificate: certificate.name };
    return { ...spec, ingress: [{ host: entry.host, path, port: 80, ...(https && { https }) }] };
  }

  #addApplication(dependencies: Readonly<Record<string, unknown>>): void {
    const kind = this.#context.pickOne(["none", "job", "job", "hook", "step", "job and hook"]);
    const keys: Record<string, unknown> = { depends_on: dependencies };
    if (kind.includes("job")) {
      this.migrations.push("migrate");
      this.#add("migrate", "app", { depends_on: dependencies, restart: "no" });
      const migrate = { condition: "service_completed_successfully" };
      keys["depends_on"] = { ...dependencies, migrate };
    }
    if (kind.includes("hook")) {
      this.migrations.push("web-pre-deploy");
      keys["x-pre_deploy"] = { command: ["migrate"] };
    }
    if (kind === "step") {
      this.migrations.push("web-pre-start-1");
      keys["pre_start"] = [{ command: ["migrate"] }];
    }
    this.#add("web", "app", keys);
  }

  #add(name: string, repository: Repository, keys: Entry["keys"]): void {
    const context = this.#context;
    const isJob = this.migrations.includes(name);
    const isOptional = name !== "web" && keys["volumes"] === undefined;
    this.entries.set(name, {
      repository,
      keys,
      config: 0,
      host: `${name}.test`,
      replicas: name === "web" ? context.pickOne([1, 2]) : 1,
      hasHealthCheck: !isJob && (!isOptional || context.chance(0.3)),
      failureAction:
        this.#hasOwnFailureActions && !isJob
          ? context.pickOne(["rollback", "rollback", "pause", "continue"])
          : "rollback",
    });
  }

  #render(name: string, entry: Entry) {
    const { repository, config, keys, replicas, failureAction } = entry;
    const service = { image: this.imageOf(repository), environment: { CONFIG: config }, ...keys };
    if (this.migrations.includes(name)) return service;
    // A written `rollback` would also take a database back to its old image.
    const action = failureAction === "rollback" ? undefined : failureAction;
    const update = { monitor: this.#monitor, failure_action: action };
    return {
      ...service,
      healthcheck: entry.hasHealthCheck ? healthcheck : undefined,
      deploy: { replicas, update_config: update },
    };
  }
}

function withVolume(name: string) {
  return { volumes: [`${name}:/data`] };
}
