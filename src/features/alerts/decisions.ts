import { isWanted } from "../../api/views/rollout/replica-failures.ts";
import { counted, type NodeId } from "../../lib/index.ts";
import { compareText, memberStatus, nodeName } from "../../model/state/index.ts";
import { doctor, startDaemon, typed } from "./actions.ts";
import { type Finding, ofCluster, ofNode } from "./concern.ts";
import { type Scene, silentSinceMs } from "./scene.ts";
import { byCount, clause, listed } from "./words.ts";

/** An election is over sooner, and a daemon that starts has found its cluster. */
const electionMs = 10_000;

/** That nothing can be decided, and what was decided against. */
export function decisionFindings(scene: Scene): readonly Finding[] {
  return [...(scene.log.hasQuorum ? [] : [noQuorum(scene)]), ...refusedChanges(scene)];
}

/** Whether the quorum is lost, and not only an election under way. */
export function isQuorumLost(scene: Scene): boolean {
  return !scene.log.hasQuorum && silentVoters(scene).length >= scene.log.voters.length / 2;
}

/** Whether that a machine is silent is what takes the quorum, or this one hears nobody at all. */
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

/** So lately that there was no time for an election. */
function hasVoterReturned({ log, observations, self, nowMs }: Scene): boolean {
  return log.voters.some((id) => {
    const member = observations.members.get(id);
    if (id === self || member?.status !== "alive") return false;
    // That time is still to come where the clock was set back since.
    return Math.abs(nowMs - member.sinceMs) < electionMs;
  });
}

/** Though enough voters answer. */
function whyLeaderless(scene: Scene, answering: number): readonly [cause: string, remedy: string] {
  const { state, log, self, warnings } = scene;
  const name = nodeName(state, self);
  const examine = "Examine the links between the machines, and their disks.";
  if (log.voters.length === 0) return [`${name} has not heard from its cluster yet`, examine];
  const voters = `${answering} of ${log.voters.length} voters answer`;
  if (hasVoterReturned(scene)) {
    return [`${voters} again, and their leader is not known here yet`, "Give them a few seconds."];
  }
  if (warnings.some(({ reason }) => reason === "link_broken")) {
    return [
      `${name} has a broken link, and hears no leader`,
      `Mend that link; until then, ask another machine than ${name}.`,
    ];
  }
  return [`No leader is heard, though ${voters}`, examine];
}

function noQuorum(scene: Scene): Finding {
  const { state, observations, log, self, intents } = scene;
  const silent = silentVoters(scene);
  const answering = log.voters.length - silent.length;
  const waiting = intents.filter(({ state: is }) => is === "waiting").length;
  const queued =
    waiting === 0 ? "" : ` (${counted(waiting, "change")} queued on ${nodeName(state, self)})`;
  const effect = `containers run on where machines answer, but changes have to wait${queued}`;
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
  // A daemon that has just started has heard of nobody yet.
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
    cause: `There is no quorum, as ${names} ${byCount(silent.length, "does", "do")} not answer and only ${answering} of ${log.voters.length} voters ${byCount(answering, "is", "are")} left: ${effect}${fenced(scene)}${outOfReach(scene)}.`,
    remedy: `Bring back ${names}; if ${byCount(silent.length, "it is", "they are")} gone for good, recover the cluster from the machines that are left.`,
    actions: [doctor(), ...starts, typed("Recover", "skein recover")],
  };
}

/** The exception to what runs on. */
function fenced({ state, sightings }: Scene): string {
  const keys = [...sightings].flatMap(([key, all]) =>
    state.services.get(key)?.spec.failover?.isFenced && all.some(({ task }) => isWanted(task))
      ? [key]
      : [],
  );
  if (keys.length === 0) return "";
  const names = listed(keys.sort(compareText));
  return `, and ${names} ${byCount(keys.length, "is", "are")} fenced and ${byCount(keys.length, "stops", "stop")} here`;
}

/** Services that have all their tasks on silent machines: nobody can start them elsewhere now. */
function outOfReach({ sightings, observations, self }: Scene): string {
  const answers = (id: NodeId) => id === self || memberStatus(observations, id) === "alive";
  const keys = [...sightings].flatMap(([key, all]) => {
    const wanted = all.filter(({ task }) => isWanted(task));
    return wanted.length === 0 || wanted.some(({ task }) => answers(task.nodeId)) ? [] : [key];
  });
  if (keys.length === 0) return "";
  // With their namespaces, by which they are hidden from tokens that are kept to others.
  const names = listed(keys.sort(compareText));
  return `, and ${names} ${byCount(keys.length, "has", "have")} no task on a machine that answers`;
}

function refusedChanges({ state, self, intents }: Scene): readonly Finding[] {
  const name = nodeName(state, self);
  return intents
    .filter(({ state: is }) => is === "refused")
    .map(({ number, change, services, refusal = "" }) => {
      const [namespace = null, other] = new Set(services.map((key) => key.split("/")[0]));
      // It is shown to who may see one of its namespaces, and says nothing of the others.
      const what =
        other === undefined
          ? `"${change}", queued on ${name}, was not made: ${clause(refusal)}`
          : `A change of several namespaces, queued on ${name}, was not made`;
      return {
        ...ofNode(name, "change_refused", String(number)),
        namespace,
        severity: "warning",
        tasks: 0,
        sinceMs: undefined,
        cause: `${what}.`,
        remedy: `Ask ${name} to make it all the same, or to drop it.`,
        actions: [
          typed("Make it", `skein queue apply ${number}`, name),
          typed("Drop it", `skein queue cancel ${number}`, name),
        ],
      };
    });
}
