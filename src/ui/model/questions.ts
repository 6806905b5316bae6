import type { ApiClient } from "../../api/client/client.ts";
import type { LiveService, WhatIfView } from "../../api/contract/index.ts";
import { CodedError, codeOf, counted, messageOf } from "../../lib/index.ts";
import { type ChangeLine, pairChangeLines } from "../../model/reasons/legacy/change-lines.ts";
import { type Change, changeKinds, mostReplicas } from "./changes.ts";
import { effectOf, ownPart, plain, some, warning } from "./effects.ts";
import type { Mirror } from "./mirror.ts";
import { paramsOf, serviceOf } from "./objects.ts";
import type { Phrase } from "./words.ts";

/** A change with all that somebody should know before saying yes. */
export type Question = {
  /** Names the object: `Scale shop/web from 3 to 5?` */
  readonly title: string;
  /** On the button that does it. */
  readonly label: string;
  readonly effect: readonly (Phrase & ChangeLine)[];
  /** Does the same, in any folder. */
  readonly command: string;
  /** Of what cannot be taken back: the name that has to be typed first. */
  readonly nameToType?: string;
  /** Resolves with a sentence on what was done, or that it waits for a quorum. @throws ApiError */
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
 * Finds out what a change would do; changes nothing. It is made only while the service is as it is
 * now: else the cluster refuses it, and says what has changed.
 * @throws CodedError where it cannot be made.
 */
export async function questionOf(change: Change, asking: Asking): Promise<Question> {
  const { done, send, ...question } = await draftOf(change, asking);
  const isKept = "service" in change && change.kind !== "resume_rollout";
  const waits = isKept && asking.mirror.cluster?.quorum.hasQuorum === false;
  return {
    ...question,
    label: changeKinds[change.kind].label,
    effect: [
      ...(waits ? [warning("It waits until there is a quorum.")] : []),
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

/** A question is made of what is agreed, which these will have changed by then. */
function queuedFor(service: string, { intents }: Mirror): readonly Phrase[] {
  return intents.all
    .filter(({ state, services }) => state === "waiting" && services.includes(service))
    .map(({ change }) => warning(`"${change}" waits already, and is not counted in here.`));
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
  throw new CodedError("not_found", `There is no ${what} any more.`);
}

/** What would happen because of what is supposed, and not without it. */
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
    throw new CodedError("invalid", `Replicas are a whole number from 0 to ${mostReplicas}.`);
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
        ? ": each has failed, has never run, is no longer kept, or is what runs now"
        : "";
    throw new CodedError("not_found", `${id} has no ${which} to go back to${why}.`);
  }
  const { revision, hasFailed, changesBack = [], fieldsBack } = target;
  if (changesBack.length === 0) {
    throw new CodedError("conflict", `Revision ${revision} is what ${id} runs already.`);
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
  const tasks = running === 0 ? "its tasks (none runs now)" : counted(running, "running task");
  const silent = endpoints.length === 0 ? [] : [warning(`Nothing answers at ${some(endpoints)}.`)];
  if (kind === "resume_rollout") {
    return {
      title: `Go on with the update of ${id} to revision ${revision}?`,
      effect: [plain(`It replaces ${counted(running - updated, "task")} of older revisions.`)],
      command: `skein rollout resume ${id}`,
      done: `The update of ${id} goes on.`,
      send: (signal) =>
        client.call("steerRollout", { params, body: { action: "resume", version }, signal }),
    };
  }
  if (kind === "remove") {
    return {
      title: `Remove ${id}?`,
      effect: [warning(`It ends ${tasks}, and its revisions are lost. Volumes stay.`), ...silent],
      command: `skein rm ${id}`,
      nameToType: name,
      done: `Removed ${id}.`,
      send: (signal) =>
        client.call("removeService", { params, query: { ...query, version }, signal }),
    };
  }
  const steps = {
    restart: {
      effect: [plain(`It replaces ${tasks} by new ones, as an update does.`)],
      command: `skein restart ${id}`,
      done: `Restarting ${id}.`,
    },
    stop: {
      effect: [
        warning(`It ends ${tasks}. The service stays, and can be started again.`),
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
  // By its id: another machine may have the name by the time of the answer.
  const { id, status } = mirror.nodeNamed(node) ?? gone(`machine ${node}`);
  const params = { node: id };
  if (kind === "remove_node") {
    // One that answers is refused until it is drained; a volume's only copy keeps either.
    return {
      title: `Remove machine ${node} for good?`,
      effect: [
        warning("It returns only by joining with a token. The data of its volumes stays behind."),
        ...(status === "ready" ? [plain("It has to be drained first.")] : []),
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
    kind === "drain" ? `${node} gets no work until it is resumed.` : `${node} gets work again.`;
  return {
    title: `${changeKinds[kind].label} machine ${node}?`,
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
    mirror.intents.all.find((each) => each.number === number) ?? gone(`waiting change ${number}`);
  const params = { number };
  if (kind === "cancel_waiting") {
    return {
      title: `Take back "${change}"?`,
      effect: [plain("It will not be made.")],
      command: `skein queue cancel ${number}`,
      done: `Took back "${change}".`,
      send: (signal) => client.call("cancelIntent", { params, signal }),
    };
  }
  return {
    title: `Apply "${change}"?`,
    effect: [plain(message), warning("It is made over what others have changed since.")],
    command: `skein queue apply ${number}`,
    done: `Applied "${change}".`,
    send: async (signal) => {
      const { left } = await client.call("applyIntent", { params, body: {}, signal });
      if (left !== null) throw new CodedError("conflict", left.message);
    },
  };
}
