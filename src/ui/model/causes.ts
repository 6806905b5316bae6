// Relates alerts to the services and tasks that they affect, and merges repeated doctor findings.

import type { Alert, DoctorView, LiveService, LiveTask } from "../../api/contract/index.ts";
import type { Mirror } from "./mirror.ts";
import { isUnheard, serviceOf } from "./objects.ts";

/** Returns the alerts of a service, of its ports, and of the unreachable nodes that run `tasks`. */
export function needsOf(
  service: string,
  mirror: Mirror,
  tasks: readonly LiveTask[] = mirror.tasksOf(service),
): readonly Alert[] {
  const silent = new Set(tasks.filter(isUnheard).map(({ node }) => node));
  const causes = [...silent].flatMap((node) => {
    const own = mirror.attentionOf(`node/${node}`);
    // Unreachable voters are covered by the quorum alert.
    return own.length > 0 ? own : [toldAs("no_quorum", "cluster", mirror) ?? []].flat();
  });
  const ports = closedPortsOf(service, mirror);
  return [...mirror.attentionOf(`service/${service}`), ...ports, ...new Set(causes)];
}

/** Port alerts belong to the nodes that cannot open the port. */
export function closedPortsOf(service: string, mirror: Mirror): readonly Alert[] {
  return mirror.attention.all.filter(
    ({ id, reason }) => reason === "port_closed" && id.endsWith(`:${service}`),
  );
}

/** Returns the tasks in a crash loop, including those that are running at the moment. */
export function loopingTasks({ id }: LiveService, mirror: Mirror): readonly LiveTask[] {
  const loop = toldAs("crash_loop", `service/${id}`, mirror);
  if (loop === undefined) return [];
  return mirror
    .tasksOf(id)
    .filter(({ desired, restarts }) => desired === "running" && restarts > 0)
    .sort((a, b) => b.restarts - a.restarts)
    .slice(0, loop.tasks);
}

/** Whether a task that is not serving yet is covered by a `not_listening` alert. */
export function isNotListening(task: LiveTask, mirror: Mirror): boolean {
  const isTold = toldAs("not_listening", `service/${serviceOf(task)}`, mirror) !== undefined;
  return isTold && task.status === "running" && task.message !== "";
}

function toldAs(reason: string, object: string, mirror: Mirror): Alert | undefined {
  return mirror.attentionOf(object).find((each) => each.reason === reason);
}

type Finding = DoctorView["findings"][number];

/** Merges findings that differ only by node name. `alsoOn` lists the other nodes. */
export function mergedFindings(
  findings: readonly Finding[],
  machines: readonly string[],
): readonly (Finding & { readonly alsoOn: readonly string[] })[] {
  const names = new Set(machines);
  const read = findings.map((finding) => {
    const words = `${finding.severity} ${finding.message} ${finding.remedy}`.split(
      /([\w-]+(?:\.[\w-]+)*)/,
    );
    const named = [...new Set(words.filter((word) => names.has(word)))];
    const machine = named.length === 1 ? named[0] : undefined;
    return { finding, machine, rest: words.map((word) => (word === machine ? "\n" : word)) };
  });
  return [...Map.groupBy(read, ({ rest }) => rest.join("")).values()].flatMap(
    ([first, ...others]) =>
      first ? { ...first.finding, alsoOn: others.flatMap(({ machine }) => machine ?? []) } : [],
  );
}
