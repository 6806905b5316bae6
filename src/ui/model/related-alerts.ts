// Relates alerts to the services and tasks that they affect, and merges repeated doctor findings.

import type { AlertView, DoctorView, LiveService, LiveTask } from "../../api/contract/index.ts";
import type { Mirror } from "./mirror.ts";
import { isTaskUnreachable, serviceOf } from "./objects.ts";

/** Returns the alerts of a service, of its ports, and of the unreachable nodes that run `tasks`. */
export function findServiceAlerts(
  service: string,
  mirror: Mirror,
  tasks: readonly LiveTask[] = mirror.tasksOf(service),
): readonly AlertView[] {
  const unreachable = new Set(tasks.filter(isTaskUnreachable).map(({ node }) => node));
  const causes = [...unreachable].flatMap((node) => {
    const own = mirror.alertsOf(`node/${node}`);
    // Unreachable voters are covered by the quorum alert.
    return own.length > 0 ? own : [findAlert("no_quorum", "cluster", mirror) ?? []].flat();
  });
  const ports = findPortAlerts(service, mirror);
  return [...mirror.alertsOf(`service/${service}`), ...ports, ...new Set(causes)];
}

/** Port alerts belong to the nodes that cannot open the port. */
export function findPortAlerts(service: string, mirror: Mirror): readonly AlertView[] {
  return mirror.alerts.all.filter(
    ({ id, reason }) => reason === "port_closed" && id.endsWith(`:${service}`),
  );
}

/** Returns the tasks in a crash loop, including those that are running at the moment. */
export function findCrashLoopingTasks({ id }: LiveService, mirror: Mirror): readonly LiveTask[] {
  const loop = findAlert("crash_loop", `service/${id}`, mirror);
  if (loop === undefined) return [];
  return mirror
    .tasksOf(id)
    .filter(({ desired, restarts }) => desired === "running" && restarts > 0)
    .sort((a, b) => b.restarts - a.restarts)
    .slice(0, loop.tasks);
}

/** Whether a task that is not serving yet is covered by a `not_listening` alert. */
export function isNotListening(task: LiveTask, mirror: Mirror): boolean {
  const hasAlert = findAlert("not_listening", `service/${serviceOf(task)}`, mirror) !== undefined;
  return hasAlert && task.status === "running" && task.message !== "";
}

function findAlert(reason: string, object: string, mirror: Mirror): AlertView | undefined {
  return mirror.alertsOf(object).find((each) => each.reason === reason);
}

type Finding = DoctorView["findings"][number];

/** Merges findings that differ only by node name. `alsoOn` lists the other nodes. */
export function mergeFindings(
  findings: readonly Finding[],
  nodes: readonly string[],
): readonly (Finding & { readonly alsoOn: readonly string[] })[] {
  const names = new Set(nodes);
  const parsed = findings.map((finding) => {
    const words = `${finding.severity} ${finding.message} ${finding.remedy}`.split(
      /([\w-]+(?:\.[\w-]+)*)/,
    );
    const named = [...new Set(words.filter((word) => names.has(word)))];
    const node = named.length === 1 ? named[0] : undefined;
    return { finding, node, rest: words.map((word) => (word === node ? "\n" : word)) };
  });
  return [...Map.groupBy(parsed, ({ rest }) => rest.join("")).values()].flatMap(
    ([first, ...others]) =>
      first ? { ...first.finding, alsoOn: others.flatMap(({ node }) => node ?? []) } : [],
  );
}
