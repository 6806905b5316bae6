import type { AlertAction, LiveNode, LiveTask } from "../../api/contract/index.ts";
import {
  bindings,
  type Change,
  changeKinds,
  changesOfMachine,
  changesOfService,
  logObject,
  type Mirror,
  meaningOf,
  placeOfTask,
  serviceOf,
  type Verb,
} from "../model/index.ts";
import { bold, type Line, quiet } from "./line.ts";
import type { Offer, Stop } from "./sheet.ts";

/** The key commands for services, tasks, nodes and alerts. If two share a key, the first wins. */

export function leadsTo(verb: Verb, stop: Stop): Offer {
  return { verb, label: bindings[verb].label, stop };
}

export function asksFor(change: Change): Offer {
  const { verb, label } = changeKinds[change.kind];
  return { verb, label: label.toLowerCase(), change };
}

/** Formats a hint such as `w why`. An ellipsis means that a confirmation follows. */
export function hintOf(offer: Pick<Offer, "verb" | "label">): Line {
  const [key = ""] = bindings[offer.verb].keys;
  return [bold(key), quiet(` ${offer.label}${"change" in offer ? "…" : ""}`)];
}

export function shellIn(task: LiveTask, container?: string): Offer {
  const name = `${task.namespace}/${task.name}`;
  const base = { verb: "shell", label: "shell" } as const;
  if (task.status !== "running") return { ...base, refusal: `${name} is not running.` };
  const title = `${container === undefined ? "" : `${container} of `}${name} on ${task.node}`;
  return { ...base, shell: { taskId: task.id, title, ...(container && { container }) } };
}

export function offersOfService(service: string, mirror: Mirror): readonly Offer[] {
  const live = mirror.services.get(service);
  const running = mirror.tasksOf(service).filter(({ status }) => status === "running");
  const task = running.find(({ desired }) => desired === "running") ?? running[0];
  return [
    leadsTo("open", { kind: "service", service }),
    leadsTo("why", { kind: "why", service }),
    leadsTo("logs", { kind: "logs", objects: [service] }),
    task
      ? shellIn(task)
      : { verb: "shell", label: "shell", refusal: `No task of ${service} is running.` },
    leadsTo("history", { kind: "history", service }),
    ...(live === undefined ? [] : changesOfService(live).map(asksFor)),
    leadsTo("events", { kind: "events", object: service }),
    leadsTo("details", { kind: "details", object: service }),
  ];
}

export function offersOfTask(task: LiveTask, mirror: Mirror): readonly Offer[] {
  const service = serviceOf(task);
  const object = `${task.namespace}/${task.name}`;
  return [
    leadsTo("open", placeOfTask(task)),
    leadsTo("why", { kind: "why", service, task: task.name }),
    leadsTo("logs", { kind: "logs", objects: [logObject(task)] }),
    shellIn(task),
    leadsTo("events", { kind: "events", object }),
    leadsTo("details", { kind: "details", object: `${service}/${task.id}` }),
    // In k9s this key deletes the pod, so it must not fall through to removing the service.
    {
      verb: "remove",
      label: "remove",
      refusal: `A single task cannot be removed. Press r to replace all tasks of ${service}.`,
    },
    ...offersOfService(service, mirror),
  ];
}

export function offersOfMachine(node: LiveNode): readonly Offer[] {
  const object = `node/${node.name}`;
  return [
    leadsTo("open", { kind: "machine", name: node.name }),
    leadsTo("why", { kind: "doctor" }),
    leadsTo("events", { kind: "events", object }),
    leadsTo("details", { kind: "details", object }),
    ...changesOfMachine(node).map(asksFor),
  ];
}

/** Takes `service/shop/web` or `node/n1`. */
export function offersOfObject(object: string, mirror: Mirror): readonly Offer[] {
  if (object.startsWith("service/"))
    return offersOfService(object.slice("service/".length), mirror);
  const node = mirror.nodes.all.find(({ name }) => object === `node/${name}`);
  return node === undefined ? [leadsTo("open", { kind: "machines" })] : offersOfMachine(node);
}

/** Undefined for an action that needs the CLI. */
export function offerOfAction(action: AlertAction): Offer | undefined {
  const { change, place } = meaningOf(action);
  const label = action.label.toLowerCase();
  if (change !== undefined) return { ...asksFor(change), label };
  if (place === undefined) return undefined;
  const verb = ({ logs: "logs", doctor: "details" } as Record<string, Verb>)[place.kind] ?? "why";
  return { verb, label, stop: place };
}
