import type {
  Action,
  LiveIntent,
  LiveNode,
  LiveService,
  Whoami,
} from "../../api/contract/index.ts";
import type { Verb } from "./keys.ts";
import type { Mirror } from "./mirror.ts";
import type { Place } from "./places.ts";

/** What a view can ask of the cluster. `service` is `shop/web`, `node` a machine's name. */
export type Change =
  | { readonly kind: "scale"; readonly service: string; readonly replicas: number }
  /** Without a revision: the newest that did not fail and is made of something else. */
  | { readonly kind: "rollback"; readonly service: string; readonly revision?: number }
  | {
      readonly kind: "restart" | "stop" | "start" | "resume_rollout" | "remove";
      readonly service: string;
    }
  | { readonly kind: "drain" | "resume_node" | "remove_node"; readonly node: string }
  | { readonly kind: "cancel_waiting" | "apply_waiting"; readonly number: number };

export const mostReplicas = 10_000;

/** The word on its button, and the key that asks for it. */
export const changeKinds: Readonly<
  Record<Change["kind"], { readonly label: string; readonly verb: Verb }>
> = {
  scale: { label: "Scale", verb: "scale" },
  rollback: { label: "Roll back", verb: "undo" },
  restart: { label: "Restart", verb: "restart" },
  stop: { label: "Stop", verb: "stop" },
  start: { label: "Start", verb: "stop" },
  resume_rollout: { label: "Go on", verb: "goOn" },
  remove: { label: "Remove", verb: "remove" },
  drain: { label: "Drain", verb: "restart" },
  resume_node: { label: "Resume", verb: "undo" },
  remove_node: { label: "Remove", verb: "remove" },
  cancel_waiting: { label: "Take back", verb: "remove" },
  apply_waiting: { label: "Apply", verb: "goOn" },
};

/** Whether the cluster would let them; what they see is of their own namespaces. */
export function mayChange({ role }: Pick<Whoami, "role">, change: Change): boolean {
  return role === "admin" || (role === "deploy" && !("node" in change));
}

/** What makes sense for it as it is. A scale starts from the present number. */
export function changesOfService(live: LiveService): readonly Change[] {
  const { id: service, mode, isStopped, rollout, revision, desired, completed } = live;
  const offered: readonly (Change | false)[] = [
    rollout === "paused" && { kind: "resume_rollout", service },
    mode === "replicated" &&
      !isStopped && { kind: "scale", service, replicas: desired + completed },
    !isStopped && { kind: "restart", service },
    (live.canRollBack ?? revision > 1) && { kind: "rollback", service },
    { kind: isStopped ? "start" : "stop", service },
    { kind: "remove", service },
  ];
  return offered.filter((change) => change !== false);
}

/** A scale from the number that a remedy names, where one does. */
export function asRemedied(change: Change, mirror: Mirror): Change {
  if (change.kind !== "scale") return change;
  const actions = mirror.attentionOf(`service/${change.service}`).flatMap((it) => it.actions);
  const own = actions.find(({ kind, target }) => kind === "scale" && target === change.service);
  return { ...change, replicas: own?.replicas ?? change.replicas };
}

export function changesOfMachine({ name: node, eligibility }: LiveNode): readonly Change[] {
  return [
    { kind: eligibility === "drain" ? "resume_node" : "drain", node },
    { kind: "remove_node", node },
  ];
}

export function changesOfWaiting({ number, state }: LiveIntent): readonly Change[] {
  const cancel: Change = { kind: "cancel_waiting", number };
  return state === "refused" ? [{ kind: "apply_waiting", number }, cancel] : [cancel];
}

/** What an action of attention comes to in a view. With neither, the view shows its command. */
export function meaningOf({ kind, target, replicas }: Action): {
  readonly change?: Change;
  readonly place?: Place;
} {
  switch (kind) {
    case "why":
      if (target.includes("/")) return { place: { kind, service: target } };
      return { place: target === "" ? { kind: "machines" } : { kind: "machine", name: target } };
    case "logs":
      return { place: { kind, objects: [target] } };
    case "doctor":
      return { place: { kind } };
    case "scale":
      return replicas === undefined ? {} : { change: { kind, service: target, replicas } };
    case "rollback":
    case "resume_rollout":
    case "restart":
    case "start":
      return { change: { kind, service: target } };
    case "drain":
    case "resume_node":
    case "remove_node":
      return { change: { kind, node: target } };
    default:
      return {};
  }
}
