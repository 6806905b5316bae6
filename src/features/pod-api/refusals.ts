// Notices pods whose API requests keep being refused. Such a pod is usually ready, but does no work.

import type { TaskId } from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { type AccessRequest, findAccountOfTask } from "../../model/state/accounts/accounts.ts";
import { podIdentity } from "../../model/state/objects/pod-identity.ts";
import type { NodeContext } from "../../node/context.ts";

/** A program that only probes its rights when it starts stays below these. */
const minRefusals = 5;
const minDurationMs = 20_000;
/** Longer than the backoff of a container that exits after each refusal. */
const forgetAfterMs = 360_000;
const maxRequestsPerPod = 16;
const maxRequestLength = 100;

type Streak = { readonly count: number; readonly firstAtMs: number; readonly lastAtMs: number };
type Deps = Pick<NodeContext, "state"> & {
  readonly clock: Pick<NodeContext["clock"], "monotonic">;
};

export class PodRefusals {
  readonly #deps: Deps;
  /** By task, then by the description of the request. */
  readonly #streaks = new Map<TaskId, Map<string, Streak>>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  recordRefusal(task: TaskId, access: AccessRequest): void {
    // Clients drop an Event that they cannot record, and carry on.
    if (access.resource === "events") return;
    const streaks = this.#streaks.getOrInsertComputed(task, () => new Map());
    const request = describeRequest(access);
    if (!streaks.has(request) && streaks.size >= maxRequestsPerPod) return;
    const nowMs = this.#deps.clock.monotonic();
    const { count = 0, firstAtMs = nowMs } = streaks.get(request) ?? {};
    streaks.set(request, { count: count + 1, firstAtMs, lastAtMs: nowMs });
  }

  recordSuccess(task: TaskId, access: AccessRequest): void {
    this.#streaks.get(task)?.delete(describeRequest(access));
  }

  /** At most one, so that pods cannot crowd the node's other warnings out of its report. */
  readonly warnings = (): readonly NodeWarning[] => {
    this.#forgetEnded();
    const [first, ...others] = [...this.#streaks].flatMap(([id, streaks]) => {
      const [request] = streaks.entries().find(([, streak]) => isRepeated(streak)) ?? [];
      return request ? `${this.#describePod(id)} to ${request}` : [];
    });
    if (first === undefined) return [];
    const more = others.length > 0 ? ", and those of other pods" : "";
    const summary = `The Kubernetes API keeps refusing the requests of ${first}${more}`;
    const remedy =
      "See the pod's log for the reason, then correct its Role or turn that feature off";
    return [nodeWarning("pod_api_refused", summary, { remedy })];
  };

  #forgetEnded(): void {
    const oldestMs = this.#deps.clock.monotonic() - forgetAfterMs;
    for (const [id, streaks] of this.#streaks) {
      for (const [request, { lastAtMs }] of streaks)
        if (lastAtMs < oldestMs) streaks.delete(request);
      if (streaks.size === 0 || this.#describePod(id) === undefined) this.#streaks.delete(id);
    }
  }

  /** Undefined once the pod has been stopped. */
  #describePod(id: TaskId): string | undefined {
    const state = this.#deps.state.get();
    const task = state.tasks.get(id);
    if (task?.desired !== "running") return undefined;
    const account = findAccountOfTask(state, task);
    return account && `pod ${account.namespace}/${podIdentity(state, task)?.name}`;
  }
}

function isRepeated({ count, firstAtMs, lastAtMs }: Streak): boolean {
  return count >= minRefusals && lastAtMs - firstAtMs >= minDurationMs;
}

/** The pod chooses parts of this text. */
function describeRequest({ verb, resource, namespace, name }: AccessRequest): string {
  const text = `${verb} ${resource}${name && ` ${name}`}${namespace && ` in ${namespace}`}`;
  return text.replaceAll(/[^\w ./:-]/g, "?").slice(0, maxRequestLength);
}
