// Decides what one sync writes and prunes, and keeps the inventory in step with it.

import { type PendingPrune, planPruning } from "../../../api/views/source-pruning.ts";
import type { Abortable } from "../../../lib/index.ts";
import {
  classifyDrift,
  completeEntry,
  type Drift,
  settleInventory,
} from "../../../model/state/automation/source-drift.ts";
import {
  findLive,
  type LiveResource,
} from "../../../model/state/automation/source-fingerprints.ts";
import { grantOfSource } from "../../../model/state/automation/source-grant.ts";
import {
  type Definition,
  emptyInventory,
  formatResource,
  type Inventory,
  type InventoryEntry,
  type ResourceName,
  toObjectName,
  toResourceName,
} from "../../../model/state/automation/source-inventory.ts";
import { findOtherManager } from "../../../model/state/automation/source-overlap.ts";
import type { Source } from "../../../model/state/automation/source-phase.ts";
import { withReturnedServices } from "../../../model/state/automation/source-returned.ts";
import { type ClusterState, sameValue } from "../../../model/state/index.ts";
import { objectKey } from "../../../model/state/objects/stored-object.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { FactsSource } from "../../../node/facts.ts";
import { requireSource } from "../update-source.ts";
import { claimResources } from "./claim-resources.ts";
import { findWithheldResources } from "./legacy-withheld-clients.ts";
import type { SyncChange, SyncRequest, SyncResult } from "./sync-request.ts";

export type Desired = ResourceName & { readonly definition: Definition };

type Deps = FactsSource & Pick<NodeContext, "state" | "clock">;

/** More than a status holds, so that it can say how many it leaves out. */
const maxWarnings = 500;
const maxWarningLength = 500;

/**
 * The inventory is a write-ahead log: `begin` saves the intended writes, and a resource leaves it
 * only after it was pruned. So the next leader can continue from any point, even at another commit.
 */
export class SyncProgress {
  readonly source: Source;
  images: Inventory["images"];
  readonly #request: SyncRequest;
  readonly #deps: Deps;
  readonly #signal: AbortSignal;
  readonly #entries: Map<string, InventoryEntry>;
  readonly #changes: SyncChange[] = [];
  readonly #warnings = new Set<string>();
  readonly #withheld: ReadonlySet<string>;
  readonly #isNewCommit: boolean;
  #saved: Inventory;

  constructor(deps: Deps, request: SyncRequest, { signal }: Abortable) {
    this.#request = request;
    this.#deps = deps;
    this.#signal = signal;
    this.source = requireSource(this.state, request.source.name);
    this.#saved = request.inventory ?? emptyInventory;
    this.#withheld = findWithheldResources(this.state, request.namespace, this.#saved);
    // A restored source does not know its commit, and goes by what has changed.
    const { commit } = request.rendered;
    this.#isNewCommit = commit !== (this.source.status?.synced?.commit ?? commit);
    const settled = settleInventory(this.state, request.namespace, this.#saved);
    const owner = { name: this.source.name, namespace: request.namespace };
    // A rollback stays until a new commit, or until a user asks for a sync.
    const endsRollback =
      commit !== this.source.status?.synced?.commit || request.corrects === "all";
    const { resources, images } = endsRollback
      ? withReturnedServices(this.state, owner, settled)
      : settled;
    this.#entries = new Map(resources.map((each) => [formatResource(each), each]));
    this.images = images;
  }

  get state(): ClusterState {
    return this.#deps.state.get();
  }

  get isSuperseded(): boolean {
    return this.#request.isSuperseded?.() ?? false;
  }

  get inventory(): Inventory {
    const withheldRoutes = this.#isNewCommit ? undefined : this.#saved.withheldRoutes;
    const resources = [...this.#entries.values()];
    return { resources, images: this.images, ...(withheldRoutes && { withheldRoutes }) };
  }

  get result(): SyncResult {
    const kept = this.#listRemoved(this.state, ["protected"]).map(
      (entry) =>
        `${formatResource(entry)} is no longer in the repository, and is never pruned: it holds or owns data, or a directive protects it. Delete it when you no longer need it.`,
    );
    return {
      inventory: this.inventory,
      changes: this.#changes,
      warnings: [...this.#warnings, ...kept],
    };
  }

  entryOf(resource: ResourceName): InventoryEntry {
    return (
      this.#entries.get(formatResource(resource)) ??
      toResourceName(resource, this.#request.namespace)
    );
  }

  findLive(resource: ResourceName): LiveResource | undefined {
    return findLive(this.state, this.#request.namespace, resource);
  }

  findDrift(resource: ResourceName): Drift["kind"] | undefined {
    return classifyDrift(this.entryOf(resource), this.findLive(resource));
  }

  /** Takes all resources of the commit, and marks the others as removed. */
  declare(resources: readonly ResourceName[]): void {
    const declared = new Set(resources.map(formatResource));
    for (const [key, { isRemoved, ...entry }] of this.#entries) {
      if (declared.has(key)) {
        if (isRemoved && !this.findLive(entry)) this.#entries.delete(key);
        else this.#set(entry);
        if (this.#withheld.has(key)) this.#declareWithheld(entry);
        continue;
      }
      this.#set({ ...entry, isRemoved: true });
      if (!this.isStillRemovable(entry)) this.forget(entry);
    }
  }

  /** False once it is gone, was taken over by a user or another source, or is outside the grant. */
  isStillRemovable(resource: ResourceName): boolean {
    const name = toObjectName(resource, this.#request.namespace);
    const namespace = name.kind === "Namespace" ? name.name : name.namespace;
    return (
      this.findDrift(resource) === "extraneous" &&
      (grantOfSource(this.source).namespaces?.includes(namespace) ?? true) &&
      !findOtherManager(this.state, this.source.name, objectKey(name))
    );
  }

  /** What is pruned once the rollout has succeeded, newest first. */
  listRemovable(state = this.state): readonly ResourceName[] {
    if (!this.#request.prunes) return [];
    return this.#listRemoved(state, ["awaits_rollout", "awaits_source", "awaits_repair", "due"]);
  }

  /** What may be pruned now. A dry run assumes that the rollout succeeds. */
  listPrunable(state = this.state): readonly ResourceName[] {
    if (this.#request.isDryRun) return this.listRemovable(state);
    return this.#request.prunes ? this.#listRemoved(state, ["due"]) : [];
  }

  isChanged(desired: Desired): boolean {
    const { applied } = this.entryOf(desired);
    const { digest, content } = desired.definition;
    return applied?.digest !== digest && (content === undefined || applied?.content !== content);
  }

  /** Reads the current state, so ask again right before the write. */
  needsWrite(desired: Desired): boolean {
    if (this.staysWithheld(desired)) return false;
    if (this.isChanged(desired)) return true;
    const drift = this.findDrift(desired);
    return drift !== undefined && [drift, "all"].includes(this.#request.corrects);
  }

  /** Whether a write might admit clients that release 0.6 has left out, without a new input. */
  staysWithheld(desired: Desired): boolean {
    if (this.#isNewCommit || !this.#withheld.has(formatResource(desired))) return false;
    // Only a user's request repeats a commit that was rolled back.
    if (this.findDrift(desired) === "rolled_back") return false;
    const hasSameSettings = this.source.status?.synced?.generation === this.source.generation;
    return hasSameSettings || !this.isChanged(desired);
  }

  /** Notes that these inputs need no write. */
  skip(desired: Desired): void {
    const { pending: _pending, applied, ...entry } = this.entryOf(desired);
    if (applied === undefined) return;
    // An earlier release may have applied it without knowing its directives.
    const { digest, isKept, isTransient } = desired.definition;
    const { isKept: _wasKept, ...rest } = applied;
    this.#set({
      ...entry,
      applied: { ...rest, digest, ...(isKept && { isKept }), ...(isTransient && { isTransient }) },
    });
  }

  /** Makes the next sync write it again. */
  invalidate(resource: ResourceName): void {
    this.#amend(resource, { digest: "", content: "" });
  }

  /** Exempts a removed resource from pruning. */
  protect(resource: ResourceName): void {
    this.#amend(resource, { isKept: true });
  }

  /** Stops managing it, and leaves it as it is. */
  forget(resource: ResourceName): void {
    this.#entries.delete(formatResource(resource));
  }

  /** @throws DeployError if another source manages one of them. */
  async begin(writes: readonly Desired[]): Promise<void> {
    const { index } = this.state;
    for (const each of writes)
      this.#set({ ...this.entryOf(each), pending: { ...each.definition, index } });
    const { inventory } = this;
    await claimResources(this.#deps, this.#request, inventory, { signal: this.#signal });
    this.#saved = inventory;
  }

  complete(resource: ResourceName): void {
    this.#set(completeEntry(this.entryOf(resource), this.findLive(resource)));
  }

  completePrune(resource: ResourceName): void {
    this.forget(resource);
    this.report(resource, "prune");
  }

  async save(): Promise<void> {
    const { inventory } = this;
    if (this.#request.isDryRun || sameValue(inventory, this.#saved)) return;
    await this.#request.saveInventory(inventory);
    this.#saved = inventory;
  }

  report(
    resource: ResourceName,
    action: SyncChange["action"] | "none",
    details: string[] = [],
  ): void {
    if (action !== "none")
      this.#changes.push({ resource: formatResource(resource), action, details });
  }

  warn(text: string): void {
    if (this.#warnings.size < maxWarnings)
      this.#warnings.add(text.slice(0, maxWarningLength).toWellFormed());
  }

  #listRemoved(state: ClusterState, selected: readonly PendingPrune["state"][]): InventoryEntry[] {
    const facts = { ...this.#deps.facts(), state };
    return planPruning(facts, this.source, this.inventory.resources, this.#request.rendered.commit)
      .flatMap((pending) => (selected.includes(pending.state) ? pending.entry : []))
      .reverse();
  }

  /** A new commit deploys it as written, even if it leaves its file alone. */
  #declareWithheld(resource: ResourceName): void {
    const drift = this.findDrift(resource);
    if (this.#isNewCommit) {
      if (drift === undefined) this.invalidate(resource);
    } else if (drift === "modified")
      this.warn(
        `${formatResource(resource)} is not corrected, because its file may admit clients that Skein 0.6 kept out. Check the file, and push a commit.`,
      );
  }

  #amend(resource: ResourceName, change: Partial<Definition>): void {
    const { applied, ...entry } = this.entryOf(resource);
    if (applied) this.#set({ ...entry, applied: { ...applied, ...change } });
  }

  #set(entry: InventoryEntry): void {
    this.#entries.set(formatResource(entry), entry);
  }
}
