// PodDisruptionBudget, and the evictions that it limits.

import type { IEviction } from "kubernetes-models/policy/v1/Eviction";
import type { IPodDisruptionBudget } from "kubernetes-models/policy/v1/PodDisruptionBudget";
import type { IPod } from "kubernetes-models/v1/Pod";
import { ApiError } from "../../../api/contract/index.ts";
import { isServing, memberStatus, statusOf, type Task } from "../../../model/state/index.ts";
import {
  findObject,
  hasRecord,
  type ObjectWith,
} from "../../../model/state/objects/stored-object.ts";
import { budgetsOf, measureBudget } from "../../../model/state/scheduling/budgets.ts";
import { guardedReplicas } from "../../../model/state/scheduling/last-replica.ts";
import {
  describeMemberWait,
  findAwaitedMember,
  observeMembers,
} from "../../../model/state/volumes/store-turns.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { nameOf, namespaceOf } from "../object.ts";
import { findPodTask } from "../pods/find-task.ts";
import { planPodStop } from "../pods/stop-pod.ts";
import type { Action, Resource, View } from "../resource.ts";
import { checkSelector, toSelector } from "../selectors.ts";
import { formatTime } from "../time.ts";
import { toPodCount } from "../workloads/compile-service.ts";

export const disruptionBudgetResource: Resource<IPodDisruptionBudget> = {
  group: "policy",
  version: "v1",
  kind: "PodDisruptionBudget",
  plural: "poddisruptionbudgets",
  shortNames: ["pdb"],
  isNamespaced: true,
  columns: [
    nameColumn,
    { name: "Min Available", cell: ({ spec }) => `${spec?.minAvailable ?? "N/A"}` },
    { name: "Max Unavailable", cell: ({ spec }) => `${spec?.maxUnavailable ?? "N/A"}` },
    { name: "Allowed Disruptions", cell: ({ status }) => status?.disruptionsAllowed ?? 0 },
    ageColumn,
  ],
  stored: {
    hasGeneration: true,
    validate({ spec = {} }, { findings }) {
      if (spec.minAvailable !== undefined && spec.maxUnavailable !== undefined)
        findings.invalid("spec", spec, "set only one of minAvailable and maxUnavailable");
      checkCount(findings, "spec.minAvailable", spec.minAvailable);
      checkCount(findings, "spec.maxUnavailable", spec.maxUnavailable);
      checkSelector(findings, "spec.selector", spec.selector);
      const policies = ["AlwaysAllow", "IfHealthyBudget"];
      findings.oneOf("spec.unhealthyPodEvictionPolicy", spec.unhealthyPodEvictionPolicy, policies);
    },
    compile: ({ spec = {} }) => ({
      record: {
        type: "budget",
        ...(spec.selector && { selector: toSelector(spec.selector) }),
        ...(spec.minAvailable !== undefined && { minAvailable: toPodCount(spec.minAvailable) }),
        ...(spec.maxUnavailable !== undefined && {
          maxUnavailable: toPodCount(spec.maxUnavailable),
        }),
        alwaysEvictsUnready: spec.unhealthyPodEvictionPolicy === "AlwaysAllow",
      },
    }),
    inputs: (_, { state, observations }) => [state.services, state.tasks, observations],
    present: (document, stored, view) =>
      hasRecord(stored, "budget") ? { ...document, status: budgetStatus(view, stored) } : document,
  },
};

/** The state machine checks the budgets, and its refusal becomes a 429. */
export const evictionAction: Action<IPod> = {
  body: { group: "policy", version: "v1", kind: "Eviction" },
  async run(pod, body, context) {
    const { view, submit, nowMs } = context;
    const stop = planPodStop(pod, (body as IEviction).deleteOptions ?? {}, context);
    const task = findPodTask(view, pod);
    if (task === undefined || stop === undefined) {
      // A pending pod disrupts nothing, and only a bare one has anything to delete.
      const object = { kind: "Pod", namespace: namespaceOf(pod), name: nameOf(pod) };
      const basedOn = findObject(view.state, object)?.version;
      if (basedOn !== undefined) await submit({ kind: "delete_object", object, basedOn, nowMs });
      return;
    }
    requireTurn(view, task, nowMs);
    const ready = [
      ...budgetsOf(view.state, task).flatMap((budget) => measure(view, budget).ready),
      ...guardedReplicas(view.state, task).filter((replica) => isReady(view, replica)),
    ];
    await submit({ ...stop, ready: ready.map(({ id }) => id) });
  },
};

/** The members of a Compose store have no budget, and take turns instead. */
function requireTurn({ state, observations }: View, task: Task, now: number): void {
  if (task.desired !== "running") return;
  const wait = findAwaitedMember(observeMembers({ state, observations, now }), task);
  if (wait === undefined) return;
  const message = `${task.service} ${describeMemberWait(wait)}`;
  throw new ApiError("conflict", message, { reason: "disruption_budget" });
}

function measure(view: View, budget: ObjectWith<"budget">) {
  return measureBudget(view.state, budget, (task) => isReady(view, task));
}

function isReady({ observations }: View, task: Task): boolean {
  const status = statusOf(observations, task);
  return (
    status !== undefined && isServing(status) && memberStatus(observations, task.nodeId) === "alive"
  );
}

function budgetStatus(view: View, budget: ObjectWith<"budget">) {
  const { expected, required, ready, allowed } = measure(view, budget);
  const observedGeneration = budget.generation;
  const condition = {
    type: "DisruptionAllowed",
    status: allowed > 0 ? "True" : "False",
    reason: allowed > 0 ? "SufficientPods" : "InsufficientPods",
    message: "",
    observedGeneration,
    lastTransitionTime: formatTime(budget.createdAtMs),
  };
  return {
    observedGeneration,
    expectedPods: expected,
    desiredHealthy: required,
    currentHealthy: ready.length,
    disruptionsAllowed: allowed,
    conditions: [condition],
  };
}

function checkCount(findings: Findings, path: string, count: number | string = 0): void {
  const isValid = typeof count === "number" ? count >= 0 : /^0*(?:\d?\d|100)%$/.test(count);
  if (!isValid) findings.invalid(path, count, "use a number from 0, or a percentage up to 100%");
}
