// Prints the warning events of a rollout, which would otherwise be seen only in `skein events`.

import type { Change, EventView } from "../../api/contract/index.ts";
import { formatCause } from "../../client/rollout/rollout-failures.ts";
import { pluralize } from "../../lib/index.ts";
import type { Session } from "../session/session.ts";
import { printWarnings } from "./print-warnings.ts";

/** The progress lines or the response to the change have already shown these. */
const shownEarlier = ["Pending", "BackingOff", "FieldIgnored", "PolicyWarned"];

/** The error of a failed rollout is made from these. */
const shownInError = [
  "StartFailed",
  "Unhealthy",
  "Restarted",
  "Failed",
  "RunFailed",
  "RolledBack",
  "ReleaseFailed",
  "ReleaseRolledBack",
  "RolloutPaused",
  "RolloutStalled",
];

const maxEvents = 500;
const maxWarnings = 10;

export type EndedRollout = {
  readonly namespace: string;
  /** The services that were deployed. Undefined means all of the namespace. */
  readonly services?: ReadonlySet<string> | undefined;
  readonly sinceMs: number;
  readonly hasFailed: boolean;
  /** The revisions that the change created. The failures of those that it replaced do not count. */
  readonly changes?: readonly Change[] | undefined;
};

export async function warnOfEvents(session: Session, rollout: EndedRollout): Promise<void> {
  const subject = `the events of ${rollout.namespace}`;
  await printWarnings(session, subject, listWarnings(session, rollout));
}

async function listWarnings(session: Session, rollout: EndedRollout): Promise<readonly string[]> {
  const { client, signal } = session;
  const { namespace, services, hasFailed, changes = [] } = rollout;
  const revisions = new Map<string | null, number | undefined>(
    changes.map(({ name, revision }) => [name, revision]),
  );
  const since = new Date(rollout.sinceMs).toISOString();
  const filter = { type: "Warning", object: "", reason: "" } as const;
  const query = { namespace, ...filter, since, limit: maxEvents };
  const { events } = await client.call("listEvents", { query, signal });
  const skipped = hasFailed ? [...shownEarlier, ...shownInError] : shownEarlier;

  // Retries and replicas repeat an event. The last one stands for all on its node.
  const latest = new Map<string, EventView>();
  for (const event of events) {
    const { reason, service, object, node } = event;
    const isOtherService = service !== null && services !== undefined && !services.has(service);
    if (event.namespace !== namespace || isOtherService || skipped.includes(reason)) continue;
    const isOutdated = (event.revision ?? Infinity) < (revisions.get(service) ?? 0);
    if (isOutdated && shownInError.includes(reason)) continue;
    latest.set(`${reason} ${service ?? object} ${node}`, event);
  }
  const shown = [...latest.values()].slice(0, maxWarnings);
  const warnings = await Array.fromAsync(shown, (event) => describeEvent(session, event));
  const omitted = latest.size - shown.length;
  if (omitted > 0)
    warnings.push(`and ${pluralize(omitted, "more warning")}. See: skein events -n ${namespace}`);
  return warnings;
}

async function describeEvent(session: Session, event: EventView): Promise<string> {
  const { reason, object, service, node } = event;
  const cause = formatCause(event);
  if (service === null) return `${object}: ${cause}`;
  if (reason === "StartFailed" && (await hasMovedAway(session, event, service)))
    return `${node} could not start ${service}, which runs on other nodes: ${cause}\nSee: skein events ${service}`;
  return `${service}${node === null ? "" : ` on ${node}`}: ${cause}`;
}

/** Whether the node of the event runs none of the service's tasks, so that others took over. */
async function hasMovedAway(
  { client, signal }: Session,
  { namespace, node }: EventView,
  service: string,
): Promise<boolean> {
  if (namespace === null || node === null) return false;
  const tasks = await client.call("listTasks", { query: { namespace, service }, signal });
  return !tasks.some(
    (task) => task.node === node && ["running", "completed"].includes(task.status),
  );
}
