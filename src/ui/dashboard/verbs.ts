// Performs the actions behind the dashboard's shortcuts and buttons.

import type { LiveTask } from "../../api/contract/index.ts";
import {
  asRemedied,
  bindings,
  type Change,
  changeKinds,
  changesOfMachine,
  changesOfService,
  changesOfWaiting,
  logObject,
  mayChange,
  type Place,
  paramsOf,
  taskAt,
  type Verb,
} from "../model/index.ts";
import { type Page, type Screen, update } from "./page.ts";

/** The target of an action: a route, or the number of a queued change. */
export type Subject = Place | number;

/** Performs an action. Returns false if it does not apply to the target. */
export function perform(page: Page, verb: Verb, subject: Subject): boolean {
  const place = bindings[verb].place ?? placeFor(page, verb, subject);
  const part = place === undefined ? screenAfter(page, verb, subject) : undefined;
  if (place !== undefined) page.go(place);
  if (part !== undefined) update(page, part);
  return (place ?? part) !== undefined;
}

/** Returns the changes that currently apply to the target, and that the user may make. */
export function changesOf(page: Page, subject: Subject): readonly Change[] {
  return possibleChanges(page, subject).filter((change) => mayChange(page, change));
}

function possibleChanges({ live: { mirror } }: Page, subject: Subject): readonly Change[] {
  if (typeof subject === "number") {
    return mirror.intents.all.filter(({ number }) => number === subject).flatMap(changesOfWaiting);
  }
  const node = subject.kind === "machine" ? mirror.nodeNamed(subject.name) : undefined;
  if (node !== undefined) return changesOfMachine(node);
  // A shortcut on a task's row must not change its whole service.
  const isOfService = "service" in subject && subject.kind !== "task";
  const service = isOfService ? mirror.services.get(subject.service) : undefined;
  return service === undefined ? [] : changesOfService(service);
}

/** Returns the task to open a shell in: the target itself, or a service's first running task. */
export function shellTask({ live, role }: Page, subject: Subject): LiveTask | undefined {
  if (typeof subject === "number" || !("service" in subject)) return undefined;
  if (role === "viewer") return undefined;
  const tasks = live.mirror.tasksOf(subject.service);
  return (subject.kind === "task" ? [taskAt(subject, tasks)] : tasks).find(
    (task) => task?.status === "running" && task.desired === "running",
  );
}

function whyNoShell({ role }: Page, of: Extract<Place, { readonly service: string }>): string {
  if (role === "viewer") return "Cannot open a shell: the viewer role does not allow it.";
  if (of.kind === "task") return `Cannot open a shell: ${of.name} is not reported as running.`;
  return `Cannot open a shell: no task of ${of.service} is reported as running.`;
}

export function placeFor(page: Page, verb: Verb, subject: Subject): Place | undefined {
  const { chosen } = page.screen.get();
  if (verb === "logs" && chosen.length > 0) return { kind: "logs", objects: chosen };
  if (typeof subject === "number") return undefined;
  if (subject.kind === "machine") {
    const objects = [...new Set(page.live.mirror.tasksOn(subject.name).map(logObject))];
    if (verb === "logs" && objects.length > 0) return { kind: "logs", objects };
    if (verb === "why" || verb === "details") return subject;
    return verb === "events" ? { kind: "events", object: `node/${subject.name}` } : undefined;
  }
  if (!("service" in subject)) {
    if (verb === "events") return { kind: "events" };
    const { namespace } = subject as { readonly namespace?: string };
    return verb === "logs"
      ? { kind: verb, objects: [], ...(namespace && { namespace }) }
      : undefined;
  }
  const { service } = subject;
  const task = subject.kind === "task" ? subject.name : undefined;
  switch (verb) {
    case "why":
      return { kind: verb, service, ...(task && { task }) };
    case "history":
      return { kind: verb, service };
    case "events":
      return { kind: verb, object: task ? `${paramsOf(service).namespace}/${task}` : service };
    case "logs":
      return { kind: verb, objects: [logsOf(subject)] };
    default:
      return undefined;
  }
}

/** Returns `shop/web`, or `shop/web/2` for a task. */
export function logsOf(place: Extract<Place, { readonly service: string }>): string {
  if (place.kind !== "task") return place.service;
  const { namespace, name: service } = paramsOf(place.service);
  return logObject({ namespace, service, name: place.name });
}

export function toggled(all: readonly string[], one: string): readonly string[] {
  return all.includes(one) ? all.filter((each) => each !== one) : [...all, one];
}

function screenAfter(page: Page, verb: Verb, subject: Subject): Partial<Screen> | undefined {
  const { isProblemsOnly, wraps, hasTimes, chosen } = page.screen.get();
  const ofService = typeof subject !== "number" && "service" in subject ? subject : undefined;
  const task = shellTask(page, subject);
  const change = changesOf(page, subject).find(({ kind }) => changeKinds[kind].verb === verb);
  const after: Partial<Record<Verb, Partial<Screen> | undefined>> = {
    goTo: { overlay: { kind: "goTo" } },
    help: { overlay: { kind: "keys" } },
    problems: { isProblemsOnly: !isProblemsOnly },
    byCpu: { order: "cpu" },
    byMemory: { order: "memory" },
    byName: { order: "name" },
    wrap: { wraps: !wraps },
    times: { hasTimes: !hasTimes },
    shell: task ? { shell: { task } } : ofService && { said: whyNoShell(page, ofService) },
    details: ofService && { overlay: { kind: "details", service: ofService.service } },
    mark: ofService?.kind === "task" ? { chosen: toggled(chosen, logsOf(ofService)) } : undefined,
  };
  if (change === undefined) return after[verb];
  return { overlay: { kind: "confirm", change: asRemedied(change, page.live.mirror) } };
}
