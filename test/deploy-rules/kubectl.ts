// Applies and prunes objects through the Kubernetes API, as `kubectl apply --prune` or Helm do.

import { ObjectClient } from "../../src/features/kubernetes/client/object-client.ts";
import { openLocalTransport } from "../../src/features/kubernetes/io/local-transport.ts";
import type { Document } from "../features/kubernetes/harness.ts";
import { identify } from "./manifests.ts";
import type { Site, User } from "./site.ts";

export class Kubectl {
  readonly #site: Site;
  readonly #objects = new Map<string, Document>();

  constructor(site: Site) {
    this.#site = site;
  }

  /** The objects that the cluster has accepted. A refusal leaves those of several versions. */
  get objects(): readonly Document[] {
    return [...this.#objects.values()];
  }

  /**
   * Stops if the first object is refused. Any other may need the port of one that is yet to change
   * or go, so it gets a second try. Claims are not pruned.
   */
  async apply(objects: readonly Document[], user: User): Promise<void> {
    if (this.#objects.size === 0) await this.#connect("ann", (api) => api.ensureNamespace("shop"));
    await this.#connect(user, async (api) => {
      const put = async (object: Document) => {
        await api.apply(await api.locate(object));
        this.#objects.set(identify(object), object);
      };
      const [first, ...others] = objects;
      if (first) await put(first);
      const refused: Document[] = [];
      for (const object of others) await put(object).catch(() => refused.push(object));
      const kept = new Set(objects.map(identify));
      for (const [id, old] of this.#objects) {
        if (kept.has(id) || old.kind === "PersistentVolumeClaim") continue;
        await api.delete(await api.locate(old));
        this.#objects.delete(id);
      }
      for (const object of refused) await put(object);
    });
  }

  async #connect(user: User, work: (api: ObjectClient) => Promise<void>): Promise<void> {
    const { api, signal } = this.#site.cluster;
    const caller = await this.#site.signIn(user);
    const deps = { ...api, ...api.forKubernetes };
    using transport = openLocalTransport(deps, caller, { isDryRun: false });
    await work(new ObjectClient(transport, signal));
  }
}
