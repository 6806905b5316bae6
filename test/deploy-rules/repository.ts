// A Git source with the real controller, renderer and sync. Its commits are in memory.

import { hash } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { listPendingPrunes } from "../../src/api/views/source-pruning.ts";
import { startSourceController } from "../../src/automation/gitops/controller/source-controller.ts";
import type { SyncStep } from "../../src/automation/gitops/controller/source-reconciler.ts";
import { Checkout } from "../../src/automation/gitops/render/io/checkout.ts";
import { renderPath } from "../../src/automation/gitops/render/io/render-path.ts";
import { Decryptor } from "../../src/automation/gitops/render/io/sops.ts";
import { syncCommit } from "../../src/automation/gitops/sync/io/sync-commit.ts";
import { requireSource, updateSource } from "../../src/automation/gitops/update-source.ts";
import { type Abortable, CodedError } from "../../src/lib/index.ts";
import { findAutomation } from "../../src/model/state/automation/records.ts";
import type { Source } from "../../src/model/state/automation/source-phase.ts";
import type { Cluster } from "./cluster.ts";
import type { Site } from "./site.ts";

type Files = Readonly<Record<string, string>>;

const ref = "refs/heads/main";
const spec = {
  ...{ url: "https://git.test/shop", ref, path: ".", intervalMs: 60_000 },
  ...{ prunes: true, selfHeals: false, isSuspended: false },
};

export class Repository {
  readonly #site: Site;
  readonly #commits = new Map<string, Files>();
  readonly #controllers = new WeakMap<Cluster, ReturnType<typeof startSourceController>>();
  #head = "";

  constructor(site: Site) {
    this.#site = site;
  }

  /**
   * Pushes a commit, and throws if its sync fails. `corrects` adds `skein source sync`. A restore
   * suspends the source, and this resumes it.
   */
  async push(files: Files, { corrects }: { readonly corrects: boolean }): Promise<void> {
    const { cluster, host } = this.#site;
    const { state, submit, signal } = cluster;
    const commit = hash("sha1", JSON.stringify([this.#head, files]));
    this.#commits.set(commit, files);
    this.#head = commit;
    const record = { kind: "source", name: "shop", spec } as const;
    const source = findAutomation(state.get(), "source", "shop");
    if (source === undefined) await submit({ kind: "put_automation", record }, { signal });
    else if (source.spec.isSuspended)
      await updateSource(cluster, "shop", () => ({ spec }), cluster);
    const request = ({ status, version }: Source) => ({ status: { ...status, request: version } });
    if (corrects) await updateSource(cluster, "shop", request, cluster);
    this.#controllers.getOrInsertComputed(cluster, () => this.#follow(cluster)).poll("shop");
    const readStatus = () => requireSource(state.get(), "shop").status ?? {};
    const deadlineMs = host.clock.now() + 600_000;
    await host.runUntil(() => {
      if (host.clock.now() > deadlineMs) throw new Error("The source does not sync.");
      const { synced, failure } = readStatus();
      return synced?.commit === commit || failure?.commit === commit;
    });
    const { failure } = readStatus();
    if (failure !== undefined) throw new CodedError("conflict", failure.message);
  }

  /** The source repeats a refused commit, and would deploy it once the obstacle is gone. */
  async suspendIfRefused(): Promise<void> {
    const { cluster } = this.#site;
    if (findAutomation(cluster.state.get(), "source", "shop")?.status?.failure === undefined)
      return;
    await updateSource(cluster, "shop", () => ({ spec: { ...spec, isSuspended: true } }), cluster);
  }

  #follow(cluster: Cluster) {
    const { api, host, resources } = cluster;
    return resources.use(
      startSourceController({
        ...cluster,
        listPendingPrunes: (source) => listPendingPrunes(api.facts(), source),
        remoteKeyOf: () => "",
        listRefs: async () => ({ commits: new Map([[ref, this.#head]]), defaultBranch: ref }),
        sync: (source, step, options) => host.hold(this.#sync(cluster, source, step, options)),
      }),
    );
  }

  async #sync(cluster: Cluster, source: Source, { commit, ...step }: SyncStep, options: Abortable) {
    const { name, generation, status } = source;
    const request = {
      ...step,
      ...{ source: { name, generation, term: 1 }, namespace: "shop", inventory: status?.inventory },
      ...{ rendered: await this.#render(commit, options), prunes: true, isDryRun: false },
    };
    return { ...(await syncCommit(cluster.api, request, options)), subject: "" };
  }

  async #render(commit: string, { signal }: Abortable) {
    const root = join(this.#site.host.directory.path, commit);
    mkdirSync(root, { recursive: true });
    const entries = Object.entries(this.#commits.get(commit) ?? {}).map(([path, text]) => {
      writeFileSync(join(root, path), text);
      return { path, mode: "100644", objectId: hash("sha1", text), size: text.length };
    });
    const checkout = new Checkout(root, entries);
    const settings = { namespace: "shop", path: "." };
    const result = await renderPath({
      ...{ settings, checkout, signal, warn: () => undefined },
      decryptor: new Decryptor(checkout, { ...settings, ageKey: "" }),
      digest: (value) => hash("sha256", JSON.stringify(value)),
    });
    if (result.format === "chart") throw new Error("This repository has no charts.");
    return {
      ...{ ...result, commit, subject: "", warnings: [] },
      redact: async (text: string) => text,
      [Symbol.asyncDispose]: async () => undefined,
    };
  }
}
