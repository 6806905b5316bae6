import type { ApiClient } from "../../api/client/client.ts";
import type { LiveService, WhatIfView } from "../../api/contract/index.ts";
import { CodedError, codeOf, messageOf, pluralize } from "../../lib/index.ts";
import { type ChangeLine, pairChangeLines } from "../../model/reasons/field-change.ts";
import { changeKinds, maxUiReplicas, type UiChange } from "./changes.ts";
import {
  describePlanEffect,
  formatDistinctNames,
  plainPhrase,
  subtractBaseline,
  warningPhrase,
} from "./effects.ts";
import type { Mirror } from "./mirror.ts";
import { serviceOf, toServiceParams } from "./objects.ts";
import { draftReleaseRollback } from "./release-rollback.ts";
import type { Phrase } from "./status-labels.ts";

/** The content of a confirmation dialog: a change, its predicted effect, and how to submit it. */
export type Confirmation = {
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

type Context = {
  readonly client: Pick<ApiClient, "call">;
  readonly mirror: Mirror;
  readonly signal: AbortSignal;
};

type Draft = Omit<Confirmation, "label" | "perform"> & {
  readonly done: string;
  readonly send: (signal: AbortSignal) => Promise<unknown>;
};

const query = { queue: "true" } as const;
const emptyScenario = { services: [], scale: [], kill: [], addNodes: [] };

/**
 * Previews a change without making it. `perform` is conditional on the service's current version,
 * so the cluster rejects it after a concurrent change.
 * @throws CodedError if the change is not possible
 */
export async function prepareConfirmation(
  change: UiChange,
  context: Context,
): Promise<Confirmation> {
  const quorum = context.mirror.cluster?.quorum;
  const lacksQuorum = quorum?.hasQuorum === false;
  const willQueue = lacksQuorum && "service" in change && change.kind !== "resume_rollout";
  // The queue is on the serving node, so discarding a change needs no quorum.
  if (lacksQuorum && !willQueue && change.kind !== "cancel_queued") {
    throw new CodedError(
      "no_quorum",
      `This change needs a quorum, and there is none: ${quorum.votersAlive} of ${quorum.voters} voters respond. Bring back the unreachable nodes first.`,
    );
  }
  const { done, send, ...confirmation } = await draftChange(change, context);
  return {
    ...confirmation,
    label: changeKinds[change.kind].label,
    effect: [
      ...(willQueue ? [warningPhrase("It will be queued until there is a quorum.")] : []),
      ...("service" in change ? warnOfQueuedChanges(change.service, context.mirror) : []),
      ...confirmation.effect,
    ],
    perform: (signal) =>
      send(signal).then(
        () => done,
        (error: unknown) => (codeOf(error) === "queued" ? messageOf(error) : Promise.reject(error)),
      ),
  };
}

/** The preview uses the committed state, which queued changes will modify first. */
function warnOfQueuedChanges(service: string, { queuedChanges }: Mirror): readonly Phrase[] {
  return queuedChanges.all
    .filter(({ state, services }) => state === "waiting" && services.includes(service))
    .map(({ change }) =>
      warningPhrase(`"${change}" is already queued, and is not included in this preview.`),
    );
}

async function draftChange(change: UiChange, context: Context): Promise<Draft> {
  if ("node" in change) return await draftNodeChange(change, context);
  if ("number" in change) return draftQueueChange(change, context);
  if ("release" in change) return await draftReleaseRollback(change, context);
  const service =
    context.mirror.services.get(change.service) ?? throwNotFound(`service ${change.service}`);
  if (change.kind === "scale") return await draftScale(service, change.replicas, context);
  if (change.kind === "rollback") return await draftRollback(service, change.revision, context);
  return draftServiceAction(service, change.kind, context);
}

function throwNotFound(what: string): never {
  throw new CodedError(
    "not_found",
    `The ${what} no longer exists, so nothing was changed. Select another one.`,
  );
}

/** Plans a scenario, without the moves that would happen anyway. */
async function planScenario(
  scenario: object,
  { client, signal }: Context,
  drainedNode?: string,
): Promise<WhatIfView> {
  const plan = await client.call("whatIf", { body: { ...emptyScenario, ...scenario }, signal });
  if (plan.services.length === 0) return plan;
  return subtractBaseline(
    plan,
    await client.call("whatIf", { body: emptyScenario, signal }),
    drainedNode,
  );
}

async function draftScale(
  { id, desired, completed, endpoints, version }: LiveService,
  replicas: number,
  context: Context,
): Promise<Draft> {
  if (!Number.isInteger(replicas) || replicas < 0 || replicas > maxUiReplicas) {
    throw new CodedError(
      "invalid",
      `The replica count must be a whole number from 0 to ${maxUiReplicas}. Enter one in that range.`,
    );
  }
  const params = toServiceParams(id);
  const plan = await planScenario({ scale: [{ ...params, replicas }] }, context);
  const effect = [
    ...(replicas === 0 && desired > 0
      ? [warningPhrase("It stops all tasks of the service."), ...warnOfOutage(endpoints)]
      : []),
    ...describePlanEffect(plan, (each) => each === id),
  ];
  // Without a quorum the plan is empty, since it depends on which nodes return.
  if (effect.length === 0 && !plan.undecided) effect.push(plainPhrase("No task starts or stops."));
  return {
    title: `Scale ${id} from ${desired + completed} to ${replicas}?`,
    effect,
    command: `skein scale ${id}=${replicas}`,
    done: `Scaled ${id} to ${replicas}.`,
    send: (signal) =>
      context.client.call("scaleService", { params, query, body: { replicas, version }, signal }),
  };
}

function warnOfOutage(endpoints: readonly string[]): readonly Phrase[] {
  if (endpoints.length === 0) return [];
  return [warningPhrase(`${formatDistinctNames(endpoints)} will stop responding.`)];
}

async function draftRollback(
  { id, revision: current, version }: LiveService,
  requested: number | undefined,
  { client, signal }: Context,
): Promise<Draft> {
  const params = toServiceParams(id);
  const history = await client.call("serviceHistory", { params, signal });
  const target = history.find(
    ({ revision, hasFailed, hasNotRun, wasRolledBack, changesBack = [] }) =>
      requested === undefined
        ? !hasFailed && !hasNotRun && !wasRolledBack && changesBack.length > 0
        : revision === requested,
  );
  if (target === undefined || target.status === "forgotten") {
    const which = requested === undefined ? "earlier revision" : `revision ${requested}`;
    const why =
      requested === undefined && history.length > 1
        ? ": each has failed, was rolled back, has never run, is no longer stored, or matches the current one"
        : "";
    throw new CodedError(
      "not_found",
      `${id} has no ${which} to roll back to${why}. Its history lists the revisions.`,
    );
  }
  const { revision, hasFailed, changesBack = [], fieldsBack } = target;
  if (changesBack.length === 0) {
    throw new CodedError(
      "conflict",
      `${id} already matches revision ${revision}. Choose another revision.`,
    );
  }
  const failed = target.failedService === undefined ? "Revision" : "The release of revision";
  return {
    title: `Roll ${id} back from revision ${current} to ${revision}?`,
    effect: [
      ...(hasFailed ? [warningPhrase(`${failed} ${revision} has failed before.`)] : []),
      ...(target.wasRolledBack
        ? [warningPhrase(`Revision ${revision} was rolled back before, so it may be faulty.`)]
        : []),
      ...(target.cautions ?? []).map((text) => warningPhrase(text)),
      ...pairChangeLines(changesBack, fieldsBack).map((line) => ({
        ...line,
        ...plainPhrase(line.text),
      })),
    ],
    command: `skein rollback ${id} --to ${revision}`,
    done: `Rolling ${id} back to revision ${revision}.`,
    send: (signal) =>
      client.call("rollBackService", {
        params,
        query,
        body: { revision, version, ...(target.cautions && { isConfirmed: true }) },
        signal,
      }),
  };
}

function draftServiceAction(
  { id, name, running, revision, updated, endpoints, version }: LiveService,
  kind: "restart" | "stop" | "start" | "resume_rollout" | "remove",
  { client }: Context,
): Draft {
  const params = toServiceParams(id);
  const tasks = running === 0 ? "its tasks (none is running)" : pluralize(running, "running task");
  const outage = warnOfOutage(endpoints);
  if (kind === "resume_rollout") {
    return {
      title: `Resume the rollout of ${id} to revision ${revision}?`,
      effect: [
        plainPhrase(`It replaces ${pluralize(running - updated, "task")} of older revisions.`),
      ],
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
        warningPhrase(`It stops ${tasks} and deletes the revisions. Volumes are kept.`),
        ...outage,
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
      effect: [plainPhrase(`It replaces ${tasks} with new ones, like an update.`)],
      command: `skein restart ${id}`,
      done: `Restarting ${id}.`,
    },
    stop: {
      effect: [
        warningPhrase(`It stops ${tasks}. The service is kept, and can be started again.`),
        ...outage,
      ],
      command: `skein stop ${id}`,
      done: `Stopping ${id}.`,
    },
    start: {
      effect: [plainPhrase(`It starts the tasks of revision ${revision}.`)],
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

async function draftNodeChange(
  { kind, node }: Extract<UiChange, { readonly node: string }>,
  context: Context,
): Promise<Draft> {
  const { client, mirror } = context;
  // Use the id, since another node may have the name by the time the user confirms.
  const { id } = mirror.nodeNamed(node) ?? throwNotFound(`node ${node}`);
  const params = { node: id };
  if (kind === "remove_node") {
    const plan = await planScenario({ remove: id }, context);
    return {
      title: `Permanently remove node ${node}?`,
      effect: [
        warningPhrase("It can return only by joining with a token. Its volume data is not moved."),
        ...describePlanEffect(plan, () => false),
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
      ? await planScenario({ drain: [id] }, context, node)
      : await planScenario({ resume: [id] }, context);
  const hosted = new Set(mirror.tasksOn(node).map(serviceOf));
  const effect = describePlanEffect(plan, (each) => hosted.has(each));
  const outcome =
    kind === "drain"
      ? `${node} accepts no tasks until it is resumed.`
      : `${node} accepts tasks again.`;
  return {
    title: `${changeKinds[kind].label} node ${node}?`,
    effect: [...effect, plainPhrase(outcome)],
    command: kind === "drain" ? `skein node drain ${node}` : `skein node resume ${node}`,
    done: kind === "drain" ? `Draining ${node}.` : outcome,
    send: (signal) => client.call("setEligibility", { params, body: { eligibility }, signal }),
  };
}

function draftQueueChange(
  { kind, number }: Extract<UiChange, { readonly number: number }>,
  { client, mirror }: Context,
): Draft {
  const { change, message } =
    mirror.queuedChanges.all.find((each) => each.number === number) ??
    throwNotFound(`queued change ${number}`);
  const params = { number };
  if (kind === "cancel_queued") {
    return {
      title: `Discard "${change}"?`,
      effect: [plainPhrase("It will not be applied.")],
      command: `skein queue cancel ${number}`,
      done: `Discarded "${change}".`,
      send: (signal) => client.call("cancelIntent", { params, signal }),
    };
  }
  return {
    title: `Apply "${change}"?`,
    effect: [
      plainPhrase(message),
      warningPhrase("It overwrites changes made since it was queued."),
    ],
    command: `skein queue apply ${number}`,
    done: `Applied "${change}".`,
    send: async (signal) => {
      const { left } = await client.call("applyIntent", { params, body: {}, signal });
      if (left !== null) throw new CodedError("conflict", left.message);
    },
  };
}
