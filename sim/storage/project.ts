// Generates the Compose projects of the storage simulation, with every form of mount.

import type { MountSpec, ServiceSpec } from "../../src/model/spec/index.ts";
import { type ClusterState, storageOf } from "../../src/model/state/index.ts";
import type { StorageContext } from "./context.ts";

const forms = {
  volume: { kind: "volume" },
  external: { kind: "volume" },
  anonymous: { kind: "volume" },
  shared: { kind: "volume", driver: { name: "local", options: { type: "nfs", device: ":/data" } } },
  synced: { kind: "volume", delivery: { path: "./uploads", pieces: [] } },
  roaming: { kind: "volume", delivery: { path: "./settings", pieces: [], isRoaming: true } },
  path: { kind: "bind" },
  claim: { kind: "claim" },
  /** A read-only path that Skein must not create. */
  required: { kind: "bind", readOnly: true },
} satisfies Record<string, Partial<MountSpec>>;

export type MountForm = keyof typeof forms;

/** The target of each mount names its form. */
export function formOf({ target }: MountSpec): MountForm {
  return target.split("/")[1] as MountForm;
}

/** The storage that the projects of a run begin with. */
export type Focus = "any" | "claims" | "file server";

/** A Compose file as the operator edits it: a main service, and perhaps one that shares a mount. */
export class Project {
  readonly namespace: string;
  readonly shape: "single" | "scaled" | "global";
  readonly mounts: MountSpec[] = [];
  /** It is a set of Kubernetes manifests instead, and mounts only claims. */
  readonly hasClaims: boolean;
  /** The reclaim policy of its claims. */
  readonly deletesData: boolean;
  name = "db";
  replicas = 1;
  version = 1;
  sidecar: MountSpec | undefined;
  readonly #context: StorageContext;
  readonly #allowsOverlap: boolean;

  constructor(context: StorageContext, namespace: string, focus: Focus) {
    const hasClaims = focus === "claims";
    this.hasClaims = hasClaims;
    this.deletesData = hasClaims && context.chance(0.5);
    this.#context = context;
    this.namespace = namespace;
    this.shape = context.pickOne([
      "single",
      "single",
      "single",
      "single",
      "scaled",
      "scaled",
      hasClaims ? "scaled" : "global",
    ]);
    this.#allowsOverlap = !hasClaims && context.chance(0.1);
    if (this.shape === "scaled") this.replicas = context.pickOne([2, 3]);
    // Only a replica without local data fails over.
    this.addMount(focus === "file server" && this.shape === "single" ? "shared" : undefined);
    while (this.mounts.length < 3 && context.chance(0.4)) this.addMount();
    if (context.chance(0.4)) this.addSidecar();
  }

  /** Whether a volume, a path or a service key belongs to this project. */
  owns(name: string): boolean {
    return name.split(/[/_]/).includes(this.namespace);
  }

  addMount(chosen?: MountForm): void {
    const common = ["volume", "volume", "volume", "path", "synced"] as const;
    const special = (["external", "anonymous", "shared", "roaming", "required"] as const).filter(
      (form) => this.shape === "single" && !this.mounts.some((mount) => formOf(mount) === form),
    );
    const form =
      chosen ?? (this.hasClaims ? "claim" : this.#context.pickOne([...common, ...special]));
    const number = this.mounts.length + 1;
    const source = `${forms[form].kind === "bind" ? "/srv/" : ""}${this.namespace}_${form}${number}`;
    this.#context.count(`mount: ${form}`);
    this.mounts.push({
      readOnly: false,
      ...forms[form],
      ...(form !== "anonymous" && { source }),
      ...(form === "claim" && this.shape === "scaled" && { isPerSlot: true }),
      target: `/${form}/${number}`,
    });
  }

  addSidecar(): void {
    const shareable: readonly MountForm[] = [
      "volume",
      "external",
      "shared",
      "synced",
      "path",
      "claim",
    ];
    const mount = this.#context.pick(
      this.mounts.filter((each) => shareable.includes(formOf(each))),
    );
    if (mount === undefined || this.shape !== "single") return;
    this.sidecar ??= { ...mount, readOnly: this.#context.chance(0.5) };
  }

  /** The named volumes that are on one node. */
  volumesIn(state: ClusterState): readonly string[] {
    if (this.hasClaims) return [...storageOf(state).keys()].filter((name) => this.owns(name));
    return this.mounts.flatMap(({ kind, source, driver }) =>
      kind === "volume" && source && !driver ? [source] : [],
    );
  }

  get main(): ServiceSpec {
    return this.#spec(this.name, "main", this.mounts);
  }

  get specs(): readonly ServiceSpec[] {
    return [this.main, ...(this.sidecar ? [this.#spec("backup", "sidecar", [this.sidecar])] : [])];
  }

  #spec(name: string, role: string, mounts: readonly MountSpec[]): ServiceSpec {
    const sourceOf = (form: MountForm) => mounts.find((mount) => formOf(mount) === form)?.source;
    const [external, required] = [sourceOf("external"), sourceOf("required")];
    // As the compiler does it: only named volumes and writable paths make stop-first the default.
    const stopsFirst = mounts.some(
      ({ source, delivery, readOnly }) => source && !delivery && !readOnly,
    );
    return {
      namespace: this.namespace,
      name,
      mode:
        this.shape === "global"
          ? { kind: "global" }
          : { kind: "replicated", replicas: this.replicas },
      labels: {},
      ports: [],
      ingress: [],
      placement: { constraints: [] },
      ...(external && { volumes: { [external]: { isExternal: true } } }),
      ...(required && { requiredPaths: [required] }),
      update: {
        order: stopsFirst && !this.#allowsOverlap ? "stop-first" : "start-first",
        parallelism: 1,
        delayMs: 0,
        monitorMs: 0,
        failureAction: "continue",
        maxFailureRatio: 0,
      },
      template: {
        image: "app:1",
        mounts: [...mounts],
        // The oracle reads the expected behaviour from here. A role survives a rename.
        environment: {
          ROLE: role,
          SHAPE: this.shape,
          ...(this.deletesData && { RECLAIM: "delete" }),
          VERSION: String(this.version),
          ...(this.#allowsOverlap && { OVERLAP: "yes" }),
        },
        restart: { condition: "any", delayMs: 0, windowMs: 0 },
        stopGracePeriodMs: 5_000,
        labels: {},
        limits: {},
        reservations: {},
        exposedPorts: [],
        hostPorts: [],
        capAdd: [],
        capDrop: [],
        init: false,
        readOnlyRoot: false,
      },
    };
  }
}
