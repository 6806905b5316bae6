import type { LiveNode, LiveService, LiveTask } from "../api/index.ts";
import { counted } from "../kernel/index.ts";
import { clockText } from "./formats.ts";
import type { Live } from "./live.ts";
import type { Mirror } from "./mirror.ts";

/** Colour says only "look here": every state has a word, too. */
export type Tone = "plain" | "quiet" | "good" | "warning" | "broken";
export type Phrase = { readonly text: string; readonly tone: Tone };

/** The answer to "is all well?". What was true when the line broke is not told as true now. */
export function titleOf({ condition, mirror, link }: Live): Phrase {
  if (condition === "connecting") return { text: "Connecting", tone: "quiet" };
  if (link.kind === "cut_off") {
    return { text: link.asOfMs === undefined ? "No answer" : "Cut off", tone: "warning" };
  }
  const { length, 0: worst } = mirror.attention.all;
  if (worst !== undefined) {
    const text = length === 1 ? "1 thing needs you" : `${length} things need you`;
    return { text, tone: worst.severity };
  }
  if (condition === "no_quorum") return { text: "No quorum", tone: "warning" };
  if (condition === "empty") return { text: "Nothing runs yet", tone: "plain" };
  return { text: "All is well", tone: "good" };
}

/** How far what is shown can be trusted. */
export function linkText(live: Live): Phrase {
  const { link, mirror, condition } = live;
  if (link.kind === "connecting") return { text: "connecting", tone: "quiet" };
  if (link.kind === "cut_off") {
    const asOf = link.asOfMs === undefined ? "" : `as of ${clockText(link.asOfMs, live.now())}, `;
    return { text: `${asOf}trying again`, tone: "warning" };
  }
  if (condition === "no_quorum")
    return { text: "changes wait; what runs goes on", tone: "warning" };
  return { text: `live from ${mirror.cluster?.node}`, tone: "quiet" };
}

/** Of a cluster without services. */
export const firstService = { text: "In a folder with a Compose file:", command: "skein up" };

/** Its name, or for want of one its id. */
export function clusterName({ cluster }: Mirror): string {
  return cluster?.name ?? cluster?.id ?? "skein";
}

/** Below the title: `33 of 36` `tasks run`. */
export function totalsOf({
  services,
  nodes,
  cluster,
}: Mirror): readonly { readonly figure: string; readonly what: string }[] {
  if (cluster === undefined) return [];
  const sum = (of: (service: LiveService) => number) =>
    services.all.reduce((total, service) => total + of(service), 0);
  const running = sum((service) => Math.min(service.running, service.desired));
  const ready = nodes.all.filter(({ status }) => status === "ready").length;
  return [
    { figure: `${running} of ${sum(({ desired }) => desired)}`, what: "tasks run" },
    { figure: `${ready} of ${nodes.all.length}`, what: "machines answer" },
    { figure: `${cluster.quorum.votersAlive} of ${cluster.quorum.voters}`, what: "voters" },
  ];
}

/** One for each task, with its word in a legend. */
export const marks = {
  runs: { text: "runs", tone: "good" },
  older: { text: "runs an older revision", tone: "good" },
  starts: { text: "starts", tone: "good" },
  fails: { text: "fails or is not heard from", tone: "broken" },
  unplaced: { text: "has no place", tone: "broken" },
  rests: { text: "waits or has ended", tone: "quiet" },
} as const satisfies Readonly<Record<string, Phrase>>;

export type Mark = keyof typeof marks;
export type TaskState = Phrase & { readonly mark: Mark };

export function taskState(task: LiveTask, service: LiveService | undefined): TaskState {
  const { status, health, desired } = task;
  const fails = (text: string): TaskState => ({ mark: "fails", text, tone: "broken" });
  const rests = (text: string): TaskState => ({ mark: "rests", text, tone: "quiet" });
  if (status === "completed") return rests(task.run === null ? "completed" : "succeeded");
  if (desired === "stopped") return rests(status === "running" ? "draining" : status);
  if (status === "failed" || status === "unknown") return fails(status);
  if (status === "stopping") return rests(status);
  if (health === "unhealthy") return fails(health);
  if (status !== "running" && task.restarts > 0) return fails("restarting");
  if (status !== "running" || health === "starting") {
    return { mark: "starts", text: status === "running" ? "starting" : status, tone: "plain" };
  }
  if (task.isStandby) return rests("standby");
  // After a roll-back, tasks of an earlier number are up to date again.
  const isOlder =
    service !== undefined && task.revision < service.revision && service.updated < service.running;
  return { mark: isOlder ? "older" : "runs", text: "running", tone: "plain" };
}

/** More than so many are shown as a bar with counts. */
export const mostMarks = 24;

/** Of the tasks that should run, and of those that have no place. */
export function marksOf(service: LiveService, tasks: readonly LiveTask[]): readonly Mark[] {
  const shown = tasks
    .filter(({ desired, run, status }) => {
      const isPast = run !== null && (status === "completed" || status === "failed");
      return desired === "running" && !isPast;
    })
    .map((task) => taskState(task, service).mark);
  const all = [...shown, ...Array<Mark>(service.unplaced).fill("unplaced")];
  return all.length === 0 ? ["rests"] : all;
}

/** `4`, or `1 of 3`; and what else is to be said: `2 have no place`. Either may be empty. */
export function serviceState(
  service: LiveService,
  nowMs: number,
): { readonly count: Phrase; readonly note: Phrase } {
  const { running, desired, unplaced } = service;
  const note = noteOf(service, nowMs);
  if (desired === 0 && running === 0) return { count: { text: "", tone: "quiet" }, note };
  if (running >= desired) return { count: { text: String(running), tone: "plain" }, note };
  const tone = unplaced > 0 ? "broken" : "warning";
  return { count: { text: `${running} of ${desired}`, tone }, note };
}

function noteOf(service: LiveService, nowMs: number): Phrase {
  const { unplaced, rollout, pauseCause, running, updated, desired, mode, nextDueAt } = service;
  const quiet = (text: string): Phrase => ({ text, tone: "quiet" });
  if (unplaced > 0) {
    return { text: `${unplaced} ${unplaced === 1 ? "has" : "have"} no place`, tone: "broken" };
  }
  if (service.isStopped) return quiet(service.stopping > 0 ? "stopping" : "stopped");
  if (rollout === "paused") {
    return { text: pauseCause === "canary" ? "canary waits" : "update paused", tone: "warning" };
  }
  if (updated < running) return { text: `updating, ${updated} of ${desired} new`, tone: "plain" };
  if (rollout === "rolled_back") return { text: "update rolled back", tone: "warning" };
  if (service.isAsleep) return quiet("asleep");
  if (nextDueAt !== null) return quiet(`next run ${clockText(nextDueAt, nowMs).slice(0, -3)}`);
  if (mode.endsWith("-job")) return quiet(desired === 0 ? "job, not running" : "job");
  if (running < desired) return { text: `${desired - running} not running`, tone: "warning" };
  if (service.completed > 0) return quiet(`${service.completed} completed`);
  if (mode === "global") return quiet("one on every machine");
  return quiet(desired === 0 ? "no replicas" : "");
}

export function machineState({ status, eligibility, tasks }: LiveNode): Phrase {
  if (status === "failed") return { text: "no answer", tone: "broken" };
  if (status !== "ready") return { text: status, tone: "warning" };
  if (eligibility === "active") return { text: "ready", tone: "plain" };
  const text = tasks === 0 ? "drained" : `draining, ${counted(tasks, "task")} left`;
  return { text, tone: "warning" };
}

/** For "only trouble". */
export function isServiceTroubled(service: LiveService, mirror: Mirror): boolean {
  return (
    service.running < service.desired || mirror.attentionOf(`service/${service.id}`).length > 0
  );
}

export function isTaskTroubled(task: LiveTask): boolean {
  const { mark } = taskState(task, undefined);
  return mark === "fails" || mark === "starts";
}

export function isMachineTroubled(node: LiveNode, mirror: Mirror): boolean {
  return machineState(node).tone !== "plain" || mirror.attentionOf(`node/${node.name}`).length > 0;
}
