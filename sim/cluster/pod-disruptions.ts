// Users who cordon nodes and delete or evict pods, and the invariant of disruption budgets.

import { serviceKey } from "../../src/lib/index.ts";
import { type Command, isServing, statusOf, tasksOf } from "../../src/model/state/index.ts";
import { findObject, hasRecord } from "../../src/model/state/objects/stored-object.ts";
import { schedulabilityCommands } from "../../src/model/state/scheduling/schedulability.ts";
import { type ObjectArea, pick, putObject, type UserView } from "./object-area.ts";
import { selectApp, workloads } from "./pod-specs.ts";
import { namespace } from "./services.ts";

const budgetKind = "PodDisruptionBudget";

export const disruptionArea: ObjectArea = {
  draw: (view) => pick(view, [putBudget, evictAll, evictAll, deletePod, changeNode])(view),
  repair: ({ state }) =>
    [...state.nodes.values()].flatMap((node) => schedulabilityCommands(node, "active")),
  /** Of the pods that an eviction relied on, enough are left. */
  *checkEntry({ before, after, command }) {
    if (command.kind !== "stop_task" || before.tasks === after.tasks) return;
    if (!command.ready?.includes(command.taskId) || before.tasks.get(command.taskId)?.result)
      return;
    const name = before.services.get(command.service)?.spec.name ?? "";
    const budget = findObject(before, { kind: budgetKind, namespace, name });
    const left = command.ready.filter((id) => after.tasks.get(id)?.desired === "running").length;
    if (hasRecord(budget, "budget") && left < (budget.record.minAvailable?.value ?? 0))
      yield `the eviction of ${command.taskId} leaves ${name} only ${left} ready pods`;
  },
};

function putBudget(view: UserView): readonly Command[] {
  const { name } = pick(view, workloads);
  const limits = { minAvailable: { value: pick(view, [1, 2]) }, alwaysEvictsUnready: false };
  return [
    putObject(
      view,
      { kind: budgetKind, name },
      { record: { type: "budget", selector: selectApp(name), ...limits } },
    ),
  ];
}

/** All evictions are based on one view, as those of a drain are. */
function evictAll(view: UserView): readonly Command[] {
  const service = serviceKey(namespace, pick(view, workloads).name);
  const ready = tasksOf(view.state, service)
    .flatMap((task) => statusOf(view.observations, task) ?? [])
    .filter(isServing)
    .map(({ taskId }) => taskId);
  return ready.map((taskId) => ({ kind: "stop_task", service, taskId, ready, nowMs: view.nowMs }));
}

function deletePod(view: UserView): readonly Command[] {
  const task = pick(view, [undefined, ...view.state.tasks.values()]);
  return task
    ? [{ kind: "stop_task", service: task.service, taskId: task.id, nowMs: view.nowMs }]
    : [];
}

function changeNode(view: UserView): readonly Command[] {
  const node = pick(view, [undefined, ...view.state.nodes.values()]);
  return node
    ? schedulabilityCommands(node, pick(view, ["cordon", "drain", "active", "active"]))
    : [];
}
