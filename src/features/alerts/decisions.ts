// Detects a lost quorum, a missing leader, and queued changes that were rejected.

import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { counted, type NodeId } from "../../lib/index.ts";
import { compareText, memberStatus, nodeName } from "../../model/state/index.ts";
import { doctor, startDaemon, typed } from "./actions.ts";
import { type Finding, ofCluster, ofNode } from "./concern.ts";
import { type Scene, silentSinceMs } from "./scene.ts";
import { byCount, clause, listed } from "./words.ts";

/** Long enough for an election to finish, and for a starting daemon to find its cluster. */
const electionMs = 10_000;

export function decisionFindings(scene: Scene): readonly Finding[] {
  return [...(scene.log.hasQuorum ? [] : [noQuorum(scene)]), ...refusedChanges(scene)];
}

/** Whether the quorum is lost, as opposed to an election being in progress. */
export function isQuorumLost(scene: Scene): boolean {
  return !scene.log.hasQuorum && silentVoters(scene).length >= scene.log.voters.length / 2;
}

/**
 * Whether the quorum alert covers this unreachable node: it is a voter, or the local node is
 * isolated.
 */
export function isToldOfByQuorum(scene: Scene, id: NodeId): boolean {
  const { log, observations, self } = scene;
  if (!isQuorumLost(scene)) return false;
  const isAlone = observations.members
    .entries()
    .every(([each, { status }]) => each === self || status !== "alive");
  return isAlone || log.voters.includes(id);
}

function silentVoters({ log, observations, self }: Scene): readonly NodeId[] {
  return log.voters.filter((id) => id !== self && memberStatus(observations, id) !== "alive");
}

/** Whether a voter came back too recently for an election to have finished. */
function hasVoterReturned({ log, observations, self, nowMs }: Scene): boolean {
  return log.voters.some((id) => {
    const member = observations.members.get(id);
    if (id === self || member?.status !== "alive") return false;
    // `sinceMs` is in the future if the clock was set back.
    return Math.abs(nowMs - member.sinceMs) < electionMs;
  });
}

/** Explains why there is no leader although enough voters respond. */
function whyLeaderless(scene: Scene, answering: number): readonly [cause: string, remedy: string] {
  const { state, log, self, warnings } = scene;
  const name = nodeName(state, self);
  const examine = "Check the network between the nodes, and their disks.";
  if (log.voters.length === 0) return [`${name} has not reached its cluster yet`, examine];
  const voters = `${answering} of ${log.voters.length} voters respond`;
  if (hasVoterReturned(scene)) {
    return [`${voters} again, but this node does not know the leader yet`, "Wait a few seconds."];
  }
  if (warnings.some(({ reason }) => reason === "link_broken")) {
    return [
      `${name} has a broken link and cannot reach a leader`,
      `Fix the link; until then, use a node other than ${name}.`,
    ];
  }
  return [`There is no leader, although ${voters}`, examine];
}

function noQuorum(scene: Scene): Finding {
  const { state, observations, log, self, intents } = scene;
  const silent = silentVoters(scene);
  const answering = log.voters.length - silent.length;
  const waiting = intents.filter(({ state: is }) => is === "waiting").length;
  const queued =
    waiting === 0 ? "" : ` (${counted(waiting, "change")} queued on ${nodeName(state, self)})`;
  const effect = `containers keep running on reachable nodes, but changes are blocked${queued}`;
  const common = {
    ...ofCluster("no_quorum"),
    severity: "broken",
    tasks: 0,
    sinceMs: scene.leaderlessSinceMs,
  } as const;
  if (answering > log.voters.length / 2 || log.voters.length === 0) {
    const [what, remedy] = whyLeaderless(scene, answering);
    const cause = `${what}: ${effect}.`;
    return { ...common, patienceMs: electionMs, cause, remedy, actions: [doctor()] };
  }
  const names = listed(silent.map((id) => nodeName(state, id)).sort(compareText));
  // A daemon that has just started has no membership information yet.
  const isSure = silent.every((id) => {
    const node = state.nodes.get(id);
    return observations.members.has(id) || (node && silentSinceMs(scene, node) !== undefined);
  });
  const lacking = Math.floor(log.voters.length / 2) + 1 - answering;
  const starts = silent
    .filter((id) => observations.members.get(id)?.isGone === true)
    .map((id) => nodeName(state, id))
    .sort(compareText)
    .slice(0, lacking)
    .map(startDaemon);
  return {
    ...common,
    patienceMs: isSure ? 0 : electionMs,
    cause: `There is no quorum, because ${names} ${byCount(silent.length, "is", "are")} unreachable and only ${answering} of ${log.voters.length} voters ${byCount(answering, "is", "are")} left: ${effect}${fenced(scene)}${outOfReach(scene)}.`,
    remedy: `Bring back ${names}; if ${byCount(silent.length, "it is", "they are")} permanently lost, recover the cluster from the remaining nodes.`,
    actions: [doctor(), ...starts, typed("Recover", "skein recover")],
  };
}

/** Names the fenced services, which do not keep running without a quorum. */
function fenced({ state, sightings }: Scene): string {
  const keys = [...sightings].flatMap(([key, all]) =>
    state.services.get(key)?.spec.failover?.isFenced && all.some(({ task }) => shouldRun(task))
      ? [key]
      : [],
  );
  if (keys.length === 0) return "";
  const names = listed(keys.sort(compareText));
  return `, and ${names} ${byCount(keys.length, "is", "are")} fenced and ${byCount(keys.length, "stops", "stop")} here`;
}

/**
 * Names the services whose tasks are all on unreachable nodes. Rescheduling them needs a quorum.
 */
function outOfReach({ sightings, observations, self }: Scene): string {
  const answers = (id: NodeId) => id === self || memberStatus(observations, id) === "alive";
  const keys = [...sightings].flatMap(([key, all]) => {
    const wanted = all.filter(({ task }) => shouldRun(task));
    return wanted.length === 0 || wanted.some(({ task }) => answers(task.nodeId)) ? [] : [key];
  });
  if (keys.length === 0) return "";
  // Names are qualified so that they can be masked for tokens of other namespaces.
  const names = listed(keys.sort(compareText));
  return `, and ${names} ${byCount(keys.length, "has", "have")} no task on a reachable node`;
}

function refusedChanges({ state, self, intents }: Scene): readonly Finding[] {
  const name = nodeName(state, self);
  return intents
    .filter(({ state: is }) => is === "refused")
    .map(({ number, change, services, refusal = "" }) => {
      const [namespace = null, other] = new Set(services.map((key) => key.split("/")[0]));
      // A token for one of the change's namespaces sees this alert, and must not learn of the
      // others.
      const what =
        other === undefined
          ? `"${change}", queued on ${name}, was rejected: ${clause(refusal)}`
          : `A change to several namespaces, queued on ${name}, was rejected`;
      return {
        ...ofNode(name, "change_refused", String(number)),
        namespace,
        severity: "warning",
        tasks: 0,
        sinceMs: undefined,
        cause: `${what}.`,
        remedy: `On ${name}, apply it anyway or cancel it.`,
        actions: [
          typed("Apply", `skein queue apply ${number}`, name),
          typed("Discard", `skein queue cancel ${number}`, name),
        ],
      };
    });
}
