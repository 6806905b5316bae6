// A source that syncs manifests through the real Kubernetes API and state machine.

import { bindHandlers } from "../../../../src/api/server/handler.ts";
import { sourceRolloutView } from "../../../../src/api/views/source-rollout.ts";
import type { Rendered } from "../../../../src/automation/gitops/render/rendered.ts";
import { syncCommit } from "../../../../src/automation/gitops/sync/io/sync-commit.ts";
import type { SyncRequest } from "../../../../src/automation/gitops/sync/sync-request.ts";
import { requireSource } from "../../../../src/automation/gitops/update-source.ts";
import { namespaceHandlers } from "../../../../src/features/services/namespace-handlers.ts";
import { serviceHandlers } from "../../../../src/features/services/service-handlers.ts";
import { nodeId } from "../../../../src/lib/index.ts";
import { parseSourceAuthor, resolveActor } from "../../../../src/model/state/authority.ts";
import { automationsOf, toUpdateCommand } from "../../../../src/model/state/automation/records.ts";
import type { SourceSpec, SourceStatus } from "../../../../src/model/state/automation/source.ts";
import { exportInventory, findDrift } from "../../../../src/model/state/automation/source-drift.ts";
import { fingerprint } from "../../../../src/model/state/automation/source-fingerprints.ts";
import {
  type Inventory,
  inventorySchema,
} from "../../../../src/model/state/automation/source-inventory.ts";
import { encodeState } from "../../../../src/model/state/fsm/snapshot.ts";
import { ClusterStore } from "../../../../src/model/state/index.ts";
import type { Submit } from "../../../../src/node/context.ts";
import { type Document, KubeHarness } from "../../../features/kubernetes/harness.ts";

type Options = Partial<
  Pick<SyncRequest, "corrects" | "prunes" | "isDryRun" | "isSuperseded" | "saveInventory">
> & {
  readonly commit?: string;
  /** Renders as Helm does, with this digest for all objects. */
  readonly chart?: string;
  /** A real render, in place of the objects. */
  readonly rendered?: Rendered;
};

/** An image `job:…` completes, and one with the tag `fails` or `hangs` does that. */
function behaviourOf(image: string) {
  if (image.endsWith(":fails")) return "fails";
  if (image.endsWith(":hangs")) return "hangs";
  return image.startsWith("job:") ? "completes" : "serves";
}

export class SyncedCluster implements AsyncDisposable {
  readonly kube: KubeHarness;
  readonly name: string;
  term = 1;
  /** Those of the last sync. */
  warnings: readonly string[] = [];
  /** Runs before each write to the log, including those of the inventory. */
  beforeWrite = (): void => undefined;
  #inventory: Inventory | undefined;
  #generation = 0;

  constructor(kube: KubeHarness, name = "shop") {
    this.name = name;
    this.kube = kube;
    this.putSource(name === "shop" ? {} : { namespace: "shop" });
  }

  static async start(): Promise<SyncedCluster> {
    return new SyncedCluster(await KubeHarness.start({ behaviourOf }));
  }

  putSource(settings: Partial<SourceSpec>): void {
    const spec = {
      url: "https://git.test/app",
      ref: "refs/heads/main",
      path: ".",
      intervalMs: 1_000,
      prunes: true,
      selfHeals: false,
      isSuspended: false,
      ...settings,
    };
    this.kube.cluster.submit({
      kind: "put_automation",
      record: { kind: "source", name: this.name, spec },
    });
    this.#generation = this.kube.cluster.state.index;
  }

  /** As `source rm` and `source add` do. */
  addAgain(): void {
    const record = { kind: "source", name: this.name } as const;
    this.kube.cluster.submit({ kind: "remove_automation", record });
    this.#inventory = undefined;
    this.putSource({});
  }

  /** Gives the source the inventory that a backup would have. */
  restoreInventory(): void {
    this.#inventory &&= exportInventory(this.kube.cluster.state, "shop", this.#inventory);
  }

  /** Continues from the inventory in the state, which has one if there are several sources. */
  reloadInventory(): void {
    this.#inventory = requireSource(this.kube.cluster.state, this.name).status?.inventory;
  }

  recordFailure(commit: string, { isPermanent }: { readonly isPermanent: boolean }): void {
    const generation = this.#generation;
    this.#saveStatus({ failure: { commit, generation, isPermanent, message: "", sinceMs: 0 } });
  }

  get drift(): string[] {
    return findDrift(this.kube.cluster.state, "shop", this.#inventory).map(
      ({ kind, resource }) => `${kind} ${resource}`,
    );
  }

  get rollout() {
    const facts = { ...this.kube.deps.facts(), nowMs: this.kube.cluster.now };
    return sourceRolloutView(facts, "shop", this.#inventory);
  }

  get objects(): string[] {
    return [...(this.kube.cluster.state.objects?.values() ?? [])]
      .filter(({ namespace, deletedAtMs }) => namespace === "shop" && deletedAtMs === undefined)
      .map(({ kind, name }) => `${kind}/${name}`)
      .sort();
  }

  /** Returns one line for each change. */
  async sync(
    objects: readonly Document[],
    { chart, commit = fingerprint(objects), ...options }: Options = {},
  ): Promise<string[]> {
    const { deps } = this.kube;
    this.kube.sync();
    const saveInventory = async (inventory: Inventory) => {
      this.beforeWrite();
      this.#inventory = inventorySchema.parse(inventory);
      this.#saveStatus({ inventory });
    };
    const request: SyncRequest = {
      source: { name: this.name, generation: this.#generation, term: this.term },
      namespace: "shop",
      rendered: {
        format: chart ? "helm" : "manifests",
        objects: objects.map((object, i) => ({
          object,
          place: `app.yaml:${i + 1}`,
          digest: chart ?? fingerprint(object),
        })),
        commit,
        subject: "",
        warnings: [],
        redact: async (text) => text,
        [Symbol.asyncDispose]: async () => undefined,
      },
      inventory: this.#inventory,
      saveInventory,
      prunes: true,
      corrects: "none",
      isDryRun: false,
      ...options,
    };
    const submit: Submit = (command, { author = "", signal }) =>
      deps.deployGate.admit(command, () => this.#submit(command, { author, signal }), {
        author,
        signal,
      });
    const facts = () => ({ ...deps.facts(), nowMs: this.kube.cluster.now });
    const node = { ...deps, submit, facts };
    const content = { put: () => Promise.reject(new Error("manifests upload nothing")) };
    const forServices = {
      ...node,
      change: submit,
      keepClaims: async () => undefined,
      hasQueuedChanges: () => false,
      isPortTaken: async () => false,
      isCreatedFrom: async () => true,
      subscribe: (listener: () => void) => deps.state.subscribe(listener),
    };
    const all = {
      ...node,
      forKubernetes: node,
      handlers: {
        ...bindHandlers(serviceHandlers, forServices),
        ...bindHandlers(namespaceHandlers, forServices),
      },
      content,
      discoverOwners: async () => [],
    };
    const { inventory, changes, warnings } = await syncCommit(all, request, deps);
    this.warnings = warnings;
    if (!request.isDryRun) {
      await saveInventory(inventory);
      this.#saveStatus({
        synced: { commit, generation: this.#generation, subject: "", atMs: 0, warnings: [] },
      });
    }
    return changes.map(({ action, resource, details }) => [action, resource, ...details].join(" "));
  }

  async patch(kind: string, name: string, body: object): Promise<void> {
    const path = this.kube.pathOf({ kind, metadata: { name, namespace: "shop" } });
    const contentType = "application/strategic-merge-patch+json";
    const reply = await this.kube.request("PATCH", `${path}?fieldManager=kubectl-patch`, {
      body,
      contentType,
    });
    if (reply.status !== 200) throw new Error(reply.body.message);
  }

  /** Only other sources read it. */
  #saveStatus(change: SourceStatus): void {
    const { cluster } = this.kube;
    if (automationsOf(cluster.state, "source").length < 2) return;
    const source = requireSource(cluster.state, this.name);
    cluster.submit(toUpdateCommand(source, { status: { ...source.status, ...change } }));
    this.kube.sync();
  }

  readonly #submit: Submit = async (command, { author = "", signal }) => {
    this.beforeWrite();
    const { cluster } = this.kube;
    const store = new ClusterStore();
    store.restore(encodeState(cluster.state), cluster.state.index);
    const index = cluster.state.index + 1;
    const propose = async (data: Uint8Array) => {
      store.apply({ index, term: this.term, data });
      return index;
    };
    const outcome = await store.submit({ propose }, command, {
      authority: parseSourceAuthor(author),
      asker: resolveActor(cluster.state, { self: nodeId("n1"), author }),
      signal,
    });
    cluster.state = store.state.get();
    this.kube.sync();
    return outcome;
  };

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kube[Symbol.asyncDispose]();
  }
}
