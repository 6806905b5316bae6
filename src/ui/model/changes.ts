import type {
  AlertAction,
  LiveNode,
  LiveQueuedChange,
  LiveService,
  Whoami,
} from "../../api/contract/index.ts";
import type { Verb } from "./keys.ts";
import type { Mirror } from "./mirror.ts";
import type { Place } from "./places.ts";

/** A change that the UIs can submit. `service` is a key such as `shop/web`, and `node` a name. */
export type Change =
  | { readonly kind: "scale"; readonly service: string; readonly replicas: number }
  /** Defaults to the newest revision that did not fail and has a different template. */
  | { readonly kind: "rollback"; readonly service: string; readonly revision?: number }
  | {
      readonly kind: "restart" | "stop" | "start" | "resume_rollout" | "remove";
      readonly service: string;
    }
  | { readonly kind: "drain" | "resume_node" | "remove_node"; readonly node: string }
  | { readonly kind: "cancel_queued" | "apply_queued"; readonly number: number };

export const mostReplicas = 10_000;

/** The button label and shortcut action of each change. */
export const changeKinds: Readonly<
  Record<Change["kind"], { readonly label: string; readonly verb: Verb }>
> = {
  scale: { label: "Scale", verb: "scale" },
  rollback: { label: "Roll back", verb: "undo" },
  restart: { label: "Restart", verb: "restart" },
  stop: { label: "Stop", verb: "stop" },
  start: { label: "Start", verb: "stop" },
  resume_rollout: { label: "Resume", verb: "resume" },
  remove: { label: "Remove", verb: "remove" },
  drain: { label: "Drain", verb: "restart" },
  resume_node: { label: "Resume", verb: "undo" },
  remove_node: { label: "Remove", verb: "remove" },
  cancel_queued: { label: "Discard", verb: "remove" },
  apply_queued: { label: "Apply", verb: "resume" },
};

/** Checks only the role, since a user sees only the namespaces of their token. */
export function mayChange({ role }: Pick<Whoami, "role">, change: Change): boolean {
  return role === "admin" || (role === "deploy" && !("node" in change));
}

/** Returns the changes that apply to a service now. Scaling starts from the current count. */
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

/** Presets a scale change to the replica count that an alert suggests, if any. */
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

export function changesOfWaiting({ number, state }: LiveQueuedChange): readonly Change[] {
  const cancel: Change = { kind: "cancel_queued", number };
  return state === "refused" ? [{ kind: "apply_queued", number }, cancel] : [cancel];
}

/** Maps an alert action to a change or a route. With neither, the UI shows its command. */
export function meaningOf({ kind, target, replicas }: AlertAction): {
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
