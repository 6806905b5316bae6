import type { AlertActionView, LiveNode, LiveTask } from "../../api/contract/index.ts";
import {
  changeKinds,
  formatLogObject,
  type KeyAction,
  keyBindings,
  listNodeChanges,
  listServiceChanges,
  type Mirror,
  resolveAlertAction,
  routeToTask,
  serviceOf,
  type UiChange,
} from "../model/index.ts";
import { bold, type Line, quiet } from "./line.ts";
import type { KeyCommand, TuiRoute } from "./screen-content.ts";

/** The key commands for services, tasks, nodes and alerts. If two share a key, the first wins. */

export function navigateCommand(action: KeyAction, route: TuiRoute): KeyCommand {
  return { action, label: keyBindings[action].label, route };
}

export function changeCommand(change: UiChange): KeyCommand {
  const { action, label } = changeKinds[change.kind];
  return { action, label: label.toLowerCase(), change };
}

/** Formats a hint such as `w why`. An ellipsis means that a confirmation follows. */
export function formatKeyHint(command: Pick<KeyCommand, "action" | "label">): Line {
  const [key = ""] = keyBindings[command.action].keys;
  return [bold(key), quiet(` ${command.label}${"change" in command ? "…" : ""}`)];
}

export function shellKeyCommand(task: LiveTask, container?: string): KeyCommand {
  const name = `${task.namespace}/${task.name}`;
  const base = { action: "shell", label: "shell" } as const;
  if (task.status !== "running")
    return { ...base, refusal: `${name} is not running. Select a running task.` };
  const title = `${container === undefined ? "" : `${container} of `}${name} on ${task.node}`;
  return { ...base, shell: { taskId: task.id, title, ...(container && { container }) } };
}

export function serviceKeyCommands(service: string, mirror: Mirror): readonly KeyCommand[] {
  const live = mirror.services.get(service);
  const running = mirror.tasksOf(service).filter(({ status }) => status === "running");
  const task = running.find(({ desired }) => desired === "running") ?? running[0];
  return [
    navigateCommand("open", { kind: "service", service }),
    navigateCommand("why", { kind: "why", service }),
    navigateCommand("logs", { kind: "logs", objects: [service] }),
    task
      ? shellKeyCommand(task)
      : {
          action: "shell",
          label: "shell",
          refusal: `No task of ${service} is running. Check its logs.`,
        },
    navigateCommand("history", { kind: "history", service }),
    ...(live === undefined ? [] : listServiceChanges(live).map(changeCommand)),
    navigateCommand("events", { kind: "events", object: service }),
    navigateCommand("details", { kind: "details", object: service }),
  ];
}

export function taskKeyCommands(task: LiveTask, mirror: Mirror): readonly KeyCommand[] {
  const service = serviceOf(task);
  const object = `${task.namespace}/${task.name}`;
  return [
    navigateCommand("open", routeToTask(task)),
    navigateCommand("why", { kind: "why", service, task: task.name }),
    navigateCommand("logs", { kind: "logs", objects: [formatLogObject(task)] }),
    shellKeyCommand(task),
    navigateCommand("events", { kind: "events", object }),
    navigateCommand("details", { kind: "details", object: `${service}/${task.id}` }),
    // In k9s this key deletes the pod, so it must not fall through to removing the service.
    {
      action: "remove",
      label: "remove",
      refusal: `A single task cannot be removed. Press r to replace all tasks of ${service}.`,
    },
    ...serviceKeyCommands(service, mirror),
  ];
}

export function nodeKeyCommands(node: LiveNode): readonly KeyCommand[] {
  const object = `node/${node.name}`;
  return [
    navigateCommand("open", { kind: "node", name: node.name }),
    navigateCommand("why", { kind: "doctor" }),
    navigateCommand("events", { kind: "events", object }),
    navigateCommand("details", { kind: "details", object }),
    ...listNodeChanges(node).map(changeCommand),
  ];
}

/** Takes `service/shop/web`, `node/n1` or `volume/shop_data`. */
export function objectKeyCommands(object: string, mirror: Mirror): readonly KeyCommand[] {
  if (object.startsWith("service/"))
    return serviceKeyCommands(object.slice("service/".length), mirror);
  const node = mirror.nodes.all.find(({ name }) => object === `node/${name}`);
  const list = object.startsWith("volume/") ? "volumes" : "nodes";
  return node === undefined ? [navigateCommand("open", { kind: list })] : nodeKeyCommands(node);
}

/** Undefined for an action that needs the CLI. */
export function alertKeyCommand(action: AlertActionView): KeyCommand | undefined {
  const { change, route } = resolveAlertAction(action);
  const label = action.label.toLowerCase();
  if (change !== undefined) return { ...changeCommand(change), label };
  if (route === undefined) return undefined;
  const keyAction =
    ({ logs: "logs", doctor: "details" } as Record<string, KeyAction>)[route.kind] ?? "why";
  return { action: keyAction, label, route };
}
