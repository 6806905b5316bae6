// Holds the writes of one `helm upgrade` to the rules of a source.

import { ApiError } from "../../../../api/contract/problem.ts";
import { readVerbs } from "../../../../features/kubernetes/api/authorize.ts";
import {
  jsonReply,
  mediaTypeOf,
  type Operation,
  type Reply,
} from "../../../../features/kubernetes/api/request.ts";
import type { Interceptor, Proceed } from "../../../../features/kubernetes/api/router.ts";
import { wouldDeleteData } from "../../../../features/kubernetes/io/keep-claims.ts";
import { type KubeObject, nameOf, withMetadata } from "../../../../features/kubernetes/object.ts";
import { decodeBody } from "../../../../features/kubernetes/schema/decode.ts";
import { notFound, StatusError } from "../../../../features/kubernetes/status.ts";
import { assert } from "../../../../lib/index.ts";
import {
  formatResource,
  toResourceName,
} from "../../../../model/state/automation/source-inventory.ts";
import {
  findObject,
  type ObjectName,
  objectKey,
} from "../../../../model/state/objects/stored-object.ts";
import type { ChartOutput } from "../../render/rendered.ts";
import { runOnceKinds } from "../../sync/desired-objects.ts";
import type { SyncResult } from "../../sync/sync-request.ts";
import type { Upgrade } from "../plan-release.ts";
import { checkReleaseNamespace, hookEventsOf, keyOf } from "../release.ts";
import { revisionLabels, secretNameOf, secretPrefix } from "../revisions.ts";
import { decodeRelease } from "./release-store.ts";
import type { ReleaseSync } from "./release-sync.ts";

type Target = ObjectName & { readonly path: string };

const applyType = "application/apply-patch+yaml";
const deleted = jsonReply({ kind: "Status", apiVersion: "v1", status: "Success" });

/**
 * Helm stores a revision, runs its pre hooks, applies its objects, deletes those that are gone, and
 * runs its post hooks. Revisions and hooks go to the API. The objects are applied together, when
 * Helm sends the first, and its deletions are left to the source's pruning.
 *
 * Once Helm has rendered, the revision's objects and hooks seem absent to it. So Helm 3 sends each
 * one whole, not a patch or nothing, and does not wait for the deletion of a hook that is kept.
 */
export class HelmWrites {
  /** Set once Helm has reached the objects. */
  applied: Promise<SyncResult> | undefined;
  /** An error of the sync itself, of which Helm's message would lose the code. */
  failure: unknown;
  /** The hooks that Helm has reached, in order, by key. */
  readonly hooks = new Map<string, ObjectName>();
  readonly #sync: ReleaseSync;
  readonly #plan: Upgrade;
  readonly #secretName: string;
  readonly #apply: (output: ChartOutput) => Promise<SyncResult>;
  /** Kept until Helm ends: after an interruption, they show which hooks have run. */
  readonly #finishedJobs = new Map<string, Target>();
  #output: ChartOutput | undefined;

  constructor(
    sync: ReleaseSync,
    plan: Upgrade,
    apply: (output: ChartOutput) => Promise<SyncResult>,
  ) {
    this.#sync = sync;
    this.#plan = plan;
    this.#secretName = secretNameOf({ ...sync.name, number: plan.number });
    this.#apply = apply;
  }

  readonly handle: Interceptor = async (operation, proceed) => {
    const { verb, resource, name } = operation;
    if (verb === "get" && this.#isInRevision(operation)) throw notFound(resource, name);
    if (readVerbs.includes(verb)) return await proceed(operation);
    if (isRevision(resource.kind, name)) {
      const isOwn = verb === "update" && name === this.#secretName;
      return await proceed(isOwn ? await this.#sign(operation) : operation);
    }
    if (verb === "delete") return await this.#track(this.#onDelete(operation));
    if (verb !== "create" && mediaTypeOf(operation) !== applyType)
      throw new StatusError("Forbidden", "A source takes only whole objects from Helm.");
    return await this.#onCreate(operation, proceed);
  };

  async deleteFinishedJobs(): Promise<void> {
    for (const job of this.#finishedJobs.values()) await this.#delete(job);
  }

  async #onCreate(operation: Operation, proceed: Proceed): Promise<Reply> {
    const object = await readBody(operation);
    if (isRevision(object.kind, nameOf(object)))
      return await this.#track(this.#createRevision(operation, object, proceed));
    if (hookEventsOf(object).length > 0)
      return await this.#applyHook(toApply(operation, nameOf(object)), proceed);
    assert(this.#output, "Helm stores a revision before it applies objects");
    this.applied ??= this.#track(this.#apply(this.#output));
    await this.applied;
    return jsonReply(object);
  }

  async #track<T>(work: Promise<T>): Promise<T> {
    return await work.catch((error: unknown) => {
      this.failure ??= error;
      throw new StatusError("BadRequest", "The sync has failed.");
    });
  }

  async #createRevision(operation: Operation, secret: KubeObject, proceed: Proceed) {
    const { chart, name: release } = this.#sync;
    const { replaces, resumes } = this.#plan;
    const name = nameOf(secret);
    if (name !== this.#secretName)
      throw new ApiError(
        "conflict",
        `Another Helm has just changed the release ${release.release}. The next sync follows it.`,
      );
    const content = await decodeRelease(secret);
    checkReleaseNamespace(content, release);
    this.#output = await chart.readOutput(content);
    // The update keeps the time of creation, by which resumed hooks are recognized.
    if (resumes) return await proceed({ ...operation, verb: "update", name });
    if (replaces)
      await this.#delete(targetOf({ ...operation, name, path: [...operation.path, name] }));
    return await proceed(operation);
  }

  async #sign(operation: Operation): Promise<Operation> {
    const secret = await readBody(operation);
    const labels = {
      ...secret.metadata?.labels,
      [revisionLabels.signature]: this.#output?.signature ?? "",
    };
    return {
      ...operation,
      header: (name) => (name === "content-type" ? "application/json" : operation.header(name)),
      body: async () => Buffer.from(JSON.stringify(withMetadata(secret, { labels }))),
    };
  }

  async #onDelete(operation: Operation): Promise<Reply> {
    const target = targetOf(operation);
    if (!this.#isAmong(this.#output?.hooks ?? [], target)) {
      this.#warnUnlessTracked(target);
      return deleted;
    }
    if (this.#isResumed(target)) return deleted;
    if (runOnceKinds.includes(target.kind)) this.#finishedJobs.set(objectKey(target), target);
    else await this.#delete(target);
    return deleted;
  }

  async #applyHook(operation: Operation, proceed: Proceed) {
    const target = targetOf(operation);
    const isResumed = this.#isResumed(target);
    this.hooks.set(objectKey(target), target);
    this.#finishedJobs.delete(objectKey(target));
    // Helm goes on to wait for the one that exists.
    if (isResumed) return await proceed({ ...operation, verb: "get" });
    // Whatever its deletion policy: Helm would take the result of an earlier run for this one's.
    if (runOnceKinds.includes(target.kind)) await this.#track(this.#delete(target));
    const reply = await proceed(operation);
    for (const text of operation.findings.warnings)
      this.#sync.warn(`${target.kind}/${target.name}: ${text}`);
    return reply;
  }

  /** Pruning knows only what the source has applied, not what a user's Helm has. */
  #warnUnlessTracked(target: Target): void {
    const { request, warn } = this.#sync;
    const resource = formatResource(toResourceName(target, request.namespace));
    if (request.inventory?.resources.some((entry) => formatResource(entry) === resource)) return;
    warn(
      `${resource} is no longer in the release, and is not pruned, because this source did not deploy it. Delete it when you no longer need it.`,
    );
  }

  #isInRevision(operation: Operation): boolean {
    const { objects = [], hooks = [] } = this.#output ?? {};
    return this.#isAmong([...objects, ...hooks], targetOf(operation));
  }

  #isAmong(objects: ChartOutput["objects"], target: Target): boolean {
    const { kind, name, namespace } = target;
    const keyIn = (object: KubeObject) =>
      // Charts often give a cluster-scoped object a namespace, which Helm ignores.
      keyOf(namespace === "" ? withMetadata(object, { namespace }) : object, this.#sync.name);
    const key = keyIn({ apiVersion: "", kind, metadata: { namespace, name } });
    return objects.some(({ object }) => keyIn(object) === key);
  }

  /** Whether the interrupted attempt has created this hook, and this one has yet to reach it. */
  #isResumed(target: Target): boolean {
    const { resumes, replaces } = this.#plan;
    if (!resumes || replaces === undefined || this.hooks.has(objectKey(target))) return false;
    const live = findObject(this.#sync.kubernetes.state.get(), target);
    return live !== undefined && live.createdAtMs >= replaces.createdAtMs;
  }

  async #delete(target: Target): Promise<void> {
    const { kubernetes, api, warn } = this.#sync;
    const state = kubernetes.state.get();
    const live = findObject(state, target);
    if (live === undefined) return;
    if (wouldDeleteData(state, live))
      warn(`The hook ${target.kind}/${target.name} is kept, because a source never deletes data.`);
    else await api.delete(target);
  }
}

function isRevision(kind: string, name: string): boolean {
  return kind === "Secret" && name.startsWith(secretPrefix);
}

/** Makes a creation a forced server-side apply, since the object may exist after all. */
function toApply(operation: Operation, name: string): Operation {
  return {
    ...operation,
    verb: "patch",
    name,
    path: operation.verb === "create" ? [...operation.path, name] : operation.path,
    query: new URLSearchParams({ fieldManager: "helm", force: "true", fieldValidation: "Strict" }),
    header: (key) => (key === "content-type" ? applyType : operation.header(key)),
  };
}

async function readBody(operation: Operation): Promise<KubeObject> {
  const type = mediaTypeOf(operation);
  return decodeBody(
    operation.resource,
    type === applyType ? "application/json" : type,
    await operation.body(),
  );
}

function targetOf({ resource: { kind }, namespace, name, path }: Operation): Target {
  return { kind, namespace, name, path: `/${path.map(encodeURIComponent).join("/")}` };
}
