import type { LiveTask } from "../../api/contract/index.ts";
import { objectName, serviceOf } from "./objects.ts";

/** Where somebody can be. `service` is always `shop/web`. */
export type Place =
  | { readonly kind: "overview" }
  | { readonly kind: "namespaces" }
  | { readonly kind: "services"; readonly namespace?: string }
  | { readonly kind: "tasks"; readonly namespace?: string }
  | { readonly kind: "service"; readonly service: string }
  /** By its name, `web.2`; of two in one place the one with this id, else the newer. */
  | { readonly kind: "task"; readonly service: string; readonly name: string; readonly id?: string }
  | { readonly kind: "machines" }
  | { readonly kind: "machine"; readonly name: string }
  /** `shop/web`, `shop/web.2` or `node/n1`. */
  | { readonly kind: "events"; readonly object?: string }
  /** `shop/web` or `shop/web/2` each; none: all of the namespace, or of the cluster. */
  | {
      readonly kind: "logs";
      readonly objects: readonly string[];
      readonly namespace?: string;
      /** Of a pod; absent: its main one. */
      readonly container?: string;
    }
  | { readonly kind: "history"; readonly service: string }
  /** `task`: only of `web.2`. `at`: as it was then. */
  | { readonly kind: "why"; readonly service: string; readonly task?: string; readonly at?: string }
  | { readonly kind: "waiting" }
  | { readonly kind: "doctor" };

export function placeOfTask(task: LiveTask): Place {
  return { kind: "task", service: serviceOf(task), name: task.name, id: task.id };
}

/** The task that a place means now: once it is gone, its successor. */
export function taskAt(
  { name, id }: { readonly name: string; readonly id?: string },
  ofService: readonly LiveTask[],
): LiveTask | undefined {
  return (
    ofService.find((task) => task.id === id) ??
    ofService.findLast((task) => task.name === name && task.desired === "running") ??
    ofService.findLast((task) => task.name === name)
  );
}

/** Of `service/shop/web`, `task/shop/web.2` or `node/n1`; of the cluster, its machines. */
export function placeOfObject(object: string): Place {
  const rest = objectName(object);
  if (object.startsWith("service/")) return { kind: "service", service: rest };
  if (object.startsWith("node/")) return { kind: "machine", name: rest };
  if (!object.startsWith("task/")) return { kind: "machines" };
  return { kind: "task", service: rest.replace(/\.[^.]*$/, ""), name: objectName(rest) };
}

/** The way to it in words: `services`, `shop/web`, `why`. */
export function crumbsOf(place: Place): readonly string[] {
  const some = (...words: (string | undefined)[]) => words.filter((word) => word !== undefined);
  switch (place.kind) {
    case "services":
    case "tasks":
      return some(place.kind, place.namespace);
    case "service":
      return ["services", place.service];
    case "task":
      return ["services", place.service, place.name];
    case "machine":
      return ["machines", place.name];
    case "events":
      return some("events", place.object);
    case "logs":
      return some("logs", place.objects.join(", ") || place.namespace, place.container);
    case "history":
      return ["services", place.service, "history"];
    case "why":
      return some("services", place.service, place.task, "why");
    case "waiting":
      return ["waiting changes"];
    default:
      return [place.kind];
  }
}
