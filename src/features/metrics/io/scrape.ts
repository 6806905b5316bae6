import { ApiError } from "../../../api/contract/index.ts";
import { nodeViews } from "../../../api/views/node-views-of-state.ts";
import { type Facts, serviceViews } from "../../../api/views/views-of-state.ts";
import { splitServiceKey } from "../../../lib/index.ts";
import { certificateViews } from "../../../model/state/certificates/views.ts";
import { compareText, taskName } from "../../../model/state/index.ts";
import { limitsOf } from "../task-limits.ts";
import type { Scrape } from "./families.ts";
import type { Readings } from "./start-figures.ts";

/** What this machine has to tell Prometheus at this moment. */
export function scrapeOf(facts: Facts, { totals, ...readings }: Readings): Scrape {
  const { self, state, observations, log, nowMs = 0 } = facts;
  const node = nodeViews(facts).find(({ isSelf }) => isSelf);
  if (node === undefined)
    throw new ApiError("unreachable", "This machine has not heard from its cluster yet.");
  const leads = log.leader === self && log.hasQuorum;
  const { user, system } = process.cpuUsage();
  return {
    ...readings,
    facts,
    node,
    process: {
      cpuMs: (user + system) / 1_000,
      residentBytes: process.memoryUsage.rss(),
      startedAtMs: Math.round(performance.timeOrigin),
    },
    tasks: (observations.reports.get(self)?.tasks ?? []).flatMap(({ taskId, restarts }) => {
      const task = state.tasks.get(taskId);
      const isOver = task?.desired !== "running" || task.result !== undefined;
      if (task === undefined || (isOver && !totals.has(taskId))) return [];
      const { namespace, name: service } = splitServiceKey(task.service);
      return {
        labels: { namespace, service, task: taskName(state, task), id: taskId, node: node.name },
        restarts,
        totals: totals.get(taskId),
        limits: limitsOf(state, task),
      };
    }),
    services: leads ? serviceViews(facts) : [],
    certificates: [...(leads ? certificateViews(state, nowMs).values() : [])].flatMap(
      ({ host, endsAt }) => (endsAt === undefined ? [] : { host, endsAtMs: Date.parse(endsAt) }),
    ),
  };
}

/** Also those that are down: that a target does not answer is what an alert is made of. */
export function targetsOf({ state }: Facts): unknown {
  return [...state.nodes.values()]
    .sort((a, b) => compareText(a.name, b.name))
    .map(({ name, address }) => ({ targets: [address], labels: { instance: name } }));
}
