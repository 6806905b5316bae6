import {
  ApiError,
  type PendingView,
  type WhatIfView,
  type WhyView,
} from "../../api/contract/index.ts";
import { rejectionError } from "../../api/contract/problem.ts";
import { type ClusterFacts, taskViews } from "../../api/views/service-views.ts";
import { describeHaltedRollout } from "../../api/views/status-view.ts";
import { type NodeId, type ServiceKey, splitServiceKey, taskId } from "../../lib/index.ts";
import { mapInSteps, type Steps } from "../../lib/steps.ts";
import { formatDuration } from "../../lib/units.ts";
import {
  type ClusterState,
  type Command,
  compareText,
  memberStatus,
  nodeName,
  type Observations,
  preview,
  tasksOnNode,
} from "../../model/state/index.ts";
import { isDownStatus, isQuorumLost, unreachableVoters } from "../../model/state/observations.ts";
import { stopFailureOf, wasStoppedAsFailed } from "../../model/state/stored-reasons.ts";
import {
  compareOutcome,
  explainService,
  type PendingReplica,
  suggestPlacementRemedy,
  whatIf,
  withoutTasksOn,
} from "../../scheduler/index.ts";
import { type SimulatedLoad, simulateLoad } from "../autoscale/index.ts";
import type * as Replication from "../replication/what-if/index.ts";
import { describeAddressOutcome } from "./address-outcome.ts";

/** Dry runs of the scheduler, for `skein why` and `skein plan`. */

export function whyView(
  facts: ClusterFacts,
  key: ServiceKey,
  now: number,
): Omit<WhyView, "events" | "unreachable"> {
  const { state, observations, log } = facts;
  const service = state.services.get(key);
  const assumesAcks = log.leader !== facts.self;
  const explained = explainService({ state, observations, now, assumesAcks }, key);
  if (service === undefined || explained === undefined) {
    throw new ApiError("not_found", `Service ${key} not found. See: skein ls`);
  }
  const { namespace, name } = splitServiceKey(key);
  const tasks = taskViews(facts, { namespace, service: name }).map((task) => {
    const known = state.tasks.get(taskId(task.id));
    const stopFailure = known && stopFailureOf(known);
    return {
      ...task,
      stopReason: known?.stopReason ?? "",
      ...(stopFailure && { stopFailure }),
      ...(known && wasStoppedAsFailed(known) && { wasStoppedAsFailed: true as const }),
    };
  });
  return {
    service: key,
    revision: service.revision,
    index: state.index,
    leader: log.leader === undefined ? null : nodeName(state, log.leader),
    rollout:
      describeHaltedRollout(key, service, state) || formatDelay(explained.delayedUntilMs, now),
    tasks,
    pending: explained.pending.map(pendingView),
    nodes: sortByNodeName(explained.nodes).map(({ nodeName, fits, message }) => {
      return { node: nodeName, fits, message };
    }),
  };
}

function formatDelay(untilMs: number | undefined, now: number): string {
  if (untilMs === undefined) return "";
  const seconds = Math.ceil((untilMs - now) / 1_000);
  const span = seconds < 120 ? `${seconds} s` : formatDuration(untilMs - now);
  return `the rollout is waiting for its update delay; the next task follows in ${span}`;
}

type Scenario = {
  readonly commands: readonly Command[];
  readonly kill: readonly string[];
  /** Set if any volume is protected, or would be. */
  readonly replication?: typeof Replication | undefined;
  readonly addNodes: readonly { readonly cpuMillis: number; readonly memoryBytes: number }[];
};

/**
 * Simulates a scenario. Autoscaling steps for the assumed loads are applied after its other
 * changes.
 */
export function* whatIfView(
  facts: ClusterFacts,
  { load = [], ...scenario }: Scenario & { readonly load?: readonly SimulatedLoad[] },
  now: number,
): Steps<Omit<WhatIfView, "changes" | "others">> {
  if (load.length === 0) return yield* outcomeView(facts, scenario, now);
  let { state } = facts;
  for (const command of scenario.commands) {
    state = applyOrThrow(state, command);
    yield;
  }
  const steps = load.map((assumed) => {
    const step = simulateLoad(state, assumed);
    if (typeof step === "string") throw new ApiError("conflict", step);
    state = applyOrThrow(state, step);
    return step;
  });
  const commands = [...scenario.commands, ...steps];
  return {
    ...(yield* outcomeView(facts, { ...scenario, commands }, now)),
    loads: steps.map(({ service, replicas, reason }) => ({ service, replicas, reason })),
  };
}

function applyOrThrow(before: ClusterState, command: Command): ClusterState {
  const { state, outcome } = preview(before, command);
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  return state;
}

function* outcomeView(
  facts: ClusterFacts,
  scenario: Scenario,
  now: number,
): Steps<Omit<WhatIfView, "changes" | "others">> {
  const { state, observations } = facts;
  const kill = scenario.kill.map((name) => {
    const node = [...state.nodes.values()].find((each) => each.name === name || each.id === name);
    if (node !== undefined) return node.id;
    throw new ApiError("not_found", `Node "${name}" not found. See: skein node ls`);
  });
  const { replication } = scenario;
  const advanceGroups = (state: ClusterState, observations: Observations) =>
    replication?.simulateGroups({ state, observations, voters: facts.log.voters.length }) ?? [];
  const result = yield* whatIf({ state, observations, now, advanceGroups }, { ...scenario, kill });
  if (result.kind === "rejected") throw rejectionError(result);
  yield;
  const killed = new Set(kill);
  const undecided = explainQuorumLoss(facts, killed);
  const after = undecided === "" ? result.state : withoutTasksOn(state, killed);
  const services = compareOutcome(state, after).map(({ moves, ...counts }) => ({
    ...counts,
    moves: moves.map(({ slot, from, to }) => ({
      slot,
      from: from === undefined ? null : nodeName(state, from),
      to: to === undefined ? null : nodeName(after, to),
    })),
  }));
  const hasQuorum = undecided === "";
  const volumes = replication?.listVolumeOutcomes({
    before: facts,
    after,
    killed,
    hasQuorum,
    nowMs: now,
  });
  const publicAddress = describeAddressOutcome(facts, { killed, hasQuorum });
  const view = {
    services,
    ...(volumes && { volumes }),
    ...(publicAddress && { publicAddress }),
    undecided,
  };
  if (!hasQuorum) return { ...view, pending: [], isComplete: true };
  const pending = yield* mapInSteps([...result.explanations.values()].flat(), pendingView);
  return {
    ...view,
    pending,
    staying: listStayingTasks(after, observations),
    isComplete: result.isComplete,
  };
}

function listStayingTasks(state: ClusterState, observations: Observations): WhatIfView["staying"] {
  const draining = [...state.nodes.values()].filter(
    ({ id, eligibility }) =>
      eligibility === "drain" && !isDownStatus(memberStatus(observations, id)),
  );
  return draining.flatMap(({ id, name }) =>
    tasksOnNode(state, id)
      .filter(({ desired, result }) => desired === "running" && result === undefined)
      .map(({ service, slot }) => ({ service, slot, node: name })),
  );
}

/** The planner ignores voters, so a loss of quorum is detected here. Empty if the quorum holds. */
function explainQuorumLoss(facts: ClusterFacts, killed: ReadonlySet<NodeId>): string {
  const { observations, log } = facts;
  const { voters } = log;
  if (isQuorumLost(facts)) {
    const reachable = voters.length - unreachableVoters(facts).length;
    return `There is no quorum, with ${reachable} of ${voters.length} voters reachable, so no change takes effect until it is back. See: skein status`;
  }
  if (!voters.some((voter) => killed.has(voter))) return "";
  const left = voters.filter((voter) => {
    const status = memberStatus(observations, voter);
    return !killed.has(voter) && !isDownStatus(status);
  });
  if (left.length > voters.length / 2) return "";
  return `Only ${left.length} of ${voters.length} voters would be left, which is no quorum: tasks are not rescheduled, and containers on the other nodes keep running unless they are fenced. To restore the quorum you would run: skein recover`;
}

function sortByNodeName<Each extends { readonly nodeName: string }>(
  nodes: readonly Each[],
): readonly Each[] {
  return nodes.toSorted((a, b) => compareText(a.nodeName, b.nodeName));
}

function pendingView(pending: PendingReplica): PendingView {
  const { service, slot, nodeName: node = null, cause, reason, message, details, nodes } = pending;
  return {
    service,
    slot,
    node,
    cause,
    reason,
    message,
    details,
    nodes: sortByNodeName(nodes).map((refusal) => ({
      node: refusal.nodeName,
      fits: false,
      message: refusal.message,
    })),
    wouldHelp: cause === "unplaceable" ? suggestPlacementRemedy(nodes) : "",
  };
}
