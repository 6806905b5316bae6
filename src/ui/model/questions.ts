import type { ApiClient } from "../../api/client/client.ts";
import type { LiveService, WhatIfView } from "../../api/contract/index.ts";
import { CodedError, codeOf, messageOf, pluralize } from "../../lib/index.ts";
import { type ChangeLine, pairChangeLines } from "../../model/reasons/legacy/change-lines.ts";
import { type Change, changeKinds, mostReplicas } from "./changes.ts";
import { effectOf, ownPart, plain, some, warning } from "./effects.ts";
import type { Mirror } from "./mirror.ts";
import { paramsOf, serviceOf } from "./objects.ts";
import type { Phrase } from "./words.ts";

/** The content of a confirmation dialog: a change, its predicted effect, and how to submit it. */
export type Question = {
  /** Names the object: `Scale shop/web from 3 to 5?` */
  readonly title: string;
  /** The label of the confirm button. */
  readonly label: string;
  readonly effect: readonly (Phrase & ChangeLine)[];
  /** The equivalent CLI command, which works in any directory. */
  readonly command: string;
  /** For irreversible changes, the name that the user must type first. */
  readonly nameToType?: string;
  /**
   * Submits the change. Resolves with a message that it was made or queued.
   * @throws ApiError
   */
  perform(signal: AbortSignal): Promise<string>;
};

type Asking = {
  readonly client: Pick<ApiClient, "call">;
  readonly mirror: Mirror;
  readonly signal: AbortSignal;
};

type Draft = Omit<Question, "label" | "perform"> & {
  readonly done: string;
  readonly send: (signal: AbortSignal) => Promise<unknown>;
};

const query = { queue: "true" } as const;
const nothingSupposed = { services: [], scale: [], kill: [], addNodes: [] };

/**
 * Previews a change without making it. `perform` is conditional on the service's current version,
 * so the cluster rejects it after a concurrent change.
 * @throws CodedError if the change is not possible
 */
export async function questionOf(change: Change, asking: Asking): Promise<Question> {
  const { done, send, ...question } = await draftOf(change, asking);
  const isKept = "service" in change && change.kind !== "resume_rollout";
  const waits = isKept && asking.mirror.cluster?.quorum.hasQuorum === false;
  return {
    ...question,
    label: changeKinds[change.kind].label,
    effect: [
      ...(waits ? [warning("It will be queued until there is a quorum.")] : []),
      ...("service" in change ? queuedFor(change.service, asking.mirror) : []),
      ...question.effect,
    ],
    perform: (signal) =>
      send(signal).then(
        () => done,
        (error: unknown) => (codeOf(error) === "queued" ? messageOf(error) : Promise.reject(error)),
      ),
  };
}

/** The preview uses the committed state, which queued changes will modify first. */
function queuedFor(service: string, { intents }: Mirror): readonly Phrase[] {
  return intents.all
    .filter(({ state, services }) => state === "waiting" && services.includes(service))
    .map(({ change }) =>
      warning(`"${change}" is already queued, and is not included in this preview.`),
    );
}

async function draftOf(change: Change, asking: Asking): Promise<Draft> {
  if ("node" in change) return await aboutMachine(change, asking);
  if ("number" in change) return aboutWaiting(change, asking);
  const service = asking.mirror.services.get(change.service) ?? gone(`service ${change.service}`);
  if (change.kind === "scale") return await scaling(service, change.replicas, asking);
  if (change.kind === "rollback") return await goingBack(service, change.revision, asking);
  return steering(service, change.kind, asking);
}

function gone(what: string): never {
  throw new CodedError("not_found", `The ${what} no longer exists.`);
}

/** Plans a scenario, without the moves that would happen anyway. */
async function planOf(
  supposed: object,
  { client, signal }: Asking,
  emptied?: string,
): Promise<WhatIfView> {
  const plan = await client.call("whatIf", { body: { ...nothingSupposed, ...supposed }, signal });
  if (plan.services.length === 0) return plan;
  return ownPart(plan, await client.call("whatIf", { body: nothingSupposed, signal }), emptied);
}

async function scaling(
  { id, desired, completed, version }: LiveService,
  replicas: number,
  asking: Asking,
): Promise<Draft> {
  if (!Number.isInteger(replicas) || replicas < 0 || replicas > mostReplicas) {
    throw new CodedError(
      "invalid",
      `The replica count must be a whole number from 0 to ${mostReplicas}.`,
    );
  }
  const params = paramsOf(id);
  const plan = await planOf({ scale: [{ ...params, replicas }] }, asking);
  const effect = effectOf(plan, (each) => each === id);
  return {
    title: `Scale ${id} from ${desired + completed} to ${replicas}?`,
    effect: effect.length > 0 ? effect : [plain("No task starts or stops.")],
    command: `skein scale ${id}=${replicas}`,
    done: `Scaled ${id} to ${replicas}.`,
    send: (signal) =>
      asking.client.call("scaleService", { params, query, body: { replicas, version }, signal }),
  };
}

async function goingBack(
  { id, revision: current, version }: LiveService,
  wanted: number | undefined,
  { client, signal }: Asking,
): Promise<Draft> {
  const params = paramsOf(id);
  const history = await client.call("serviceHistory", { params, signal });
  const target = history.find(({ revision, hasFailed, hasNotRun, changesBack = [] }) =>
    wanted === undefined ? !hasFailed && !hasNotRun && changesBack.length > 0 : revision === wanted,
  );
  if (target === undefined || target.status === "forgotten") {
    const which = wanted === undefined ? "earlier revision" : `revision ${wanted}`;
    const why =
      wanted === undefined && history.length > 1
        ? ": each has failed, has never run, is no longer stored, or matches the current one"
        : "";
    throw new CodedError("not_found", `${id} has no ${which} to roll back to${why}.`);
  }
  const { revision, hasFailed, changesBack = [], fieldsBack } = target;
  if (changesBack.length === 0) {
    throw new CodedError("conflict", `${id} already matches revision ${revision}.`);
  }
  return {
    title: `Roll ${id} back from revision ${current} to ${revision}?`,
    effect: [
      ...(hasFailed ? [warning(`Revision ${revision} has failed before.`)] : []),
      ...pairChangeLines(changesBack, fieldsBack).map((line) => ({ ...line, ...plain(line.text) })),
    ],
    command: `skein rollback ${id} --to ${revision}`,
    done: `Rolling ${id} back to revision ${revision}.`,
    send: (signal) =>
      client.call("rollBackService", { params, query, body: { revision, version }, signal }),
  };
}

function steering(
  { id, name, running, revision, updated, endpoints, version }: LiveService,
  kind: "restart" | "stop" | "start" | "resume_rollout" | "remove",
  { client }: Asking,
): Draft {
  const params = paramsOf(id);
  const tasks = running === 0 ? "its tasks (none is running)" : pluralize(running, "running task");
  const silent =
    endpoints.length === 0 ? [] : [warning(`${some(endpoints)} will stop responding.`)];
  if (kind === "resume_rollout") {
    return {
      title: `Resume the rollout of ${id} to revision ${revision}?`,
      effect: [plain(`It replaces ${pluralize(running - updated, "task")} of older revisions.`)],
      command: `skein rollout resume ${id}`,
      done: `Resumed the rollout of ${id}.`,
      send: (signal) =>
        client.call("steerRollout", { params, body: { action: "resume", version }, signal }),
    };
  }
  if (kind === "remove") {
    return {
      title: `Remove ${id}?`,
      effect: [
        warning(`It stops ${tasks} and deletes the revisions. Volumes are kept.`),
        ...silent,
      ],
      command: `skein rm ${id}`,
      nameToType: name,
      done: `Removed ${id}.`,
      send: (signal) =>
        client.call("removeService", { params, query: { ...query, version }, signal }),
    };
  }
  const steps = {
    restart: {
      effect: [plain(`It replaces ${tasks} with new ones, like an update.`)],
      command: `skein restart ${id}`,
      done: `Restarting ${id}.`,
    },
    stop: {
      effect: [
        warning(`It stops ${tasks}. The service is kept, and can be started again.`),
        ...silent,
      ],
      command: `skein stop ${id}`,
      done: `Stopping ${id}.`,
    },
    start: {
      effect: [plain(`It starts the tasks of revision ${revision}.`)],
      command: `skein start ${id}`,
      done: `Starting ${id}.`,
    },
  };
  return {
    ...steps[kind],
    title: `${changeKinds[kind].label} ${id}?`,
    send: (signal) =>
      client.call("steerService", { params, query, body: { action: kind, version }, signal }),
  };
}

async function aboutMachine(
  { kind, node }: Extract<Change, { readonly node: string }>,
  asking: Asking,
): Promise<Draft> {
  const { client, mirror } = asking;
  // Use the id, since another node may have the name by the time the user confirms.
  const { id, status } = mirror.nodeNamed(node) ?? gone(`node ${node}`);
  const params = { node: id };
  if (kind === "remove_node") {
    // The API refuses a live node that is not drained, and any node with a volume's only copy.
    return {
      title: `Permanently remove node ${node}?`,
      effect: [
        warning("It can return only by joining with a token. Its volume data is not moved."),
        ...(status === "ready" ? [plain("It must be drained first.")] : []),
      ],
      command: `skein node rm ${node}`,
      nameToType: node,
      done: `Removed ${node}.`,
      send: (signal) => client.call("removeNode", { params, query: { force: "false" }, signal }),
    };
  }
  const eligibility = kind === "drain" ? "drain" : "active";
  const plan =
    kind === "drain"
      ? await planOf({ drain: [id] }, asking, node)
      : await planOf({ resume: [id] }, asking);
  const there = new Set(mirror.tasksOn(node).map(serviceOf));
  const effect = effectOf(plan, (each) => there.has(each));
  const then =
    kind === "drain"
      ? `${node} accepts no tasks until it is resumed.`
      : `${node} accepts tasks again.`;
  return {
    title: `${changeKinds[kind].label} node ${node}?`,
    effect: [...effect, plain(then)],
    command: kind === "drain" ? `skein node drain ${node}` : `skein node resume ${node}`,
    done: kind === "drain" ? `Draining ${node}.` : then,
    send: (signal) => client.call("setEligibility", { params, body: { eligibility }, signal }),
  };
}

function aboutWaiting(
  { kind, number }: Extract<Change, { readonly number: number }>,
  { client, mirror }: Asking,
): Draft {
  const { change, message } =
    mirror.intents.all.find((each) => each.number === number) ?? gone(`queued change ${number}`);
  const params = { number };
  if (kind === "cancel_queued") {
    return {
      title: `Discard "${change}"?`,
      effect: [plain("It will not be applied.")],
      command: `skein queue cancel ${number}`,
      done: `Discarded "${change}".`,
      send: (signal) => client.call("cancelIntent", { params, signal }),
    };
  }
  return {
    title: `Apply "${change}"?`,
    effect: [plain(message), warning("It overwrites changes made since it was queued.")],
    command: `skein queue apply ${number}`,
    done: `Applied "${change}".`,
    send: async (signal) => {
      const { left } = await client.call("applyIntent", { params, body: {}, signal });
      if (left !== null) throw new CodedError("conflict", left.message);
    },
  };
}
