// Implements `skein status`, which prints the cluster's health and its alerts.

import { describeMissingLeader } from "../../../api/client/quorum-text.ts";
import type { StatusView } from "../../../api/contract/index.ts";
import { counted } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { attentionText } from "../../output/attention-text.ts";
import { type Facts, factsText } from "../../output/table.ts";
import { transfersNow, transferText } from "../../output/transfer-watch.ts";
import { type Session, show } from "../../session/session.ts";

/** Metrics come from all nodes, and an unreachable one must not delay the status. */
const figuresMs = 1_000;

/** `skein status` */
export async function status(session: Session): Promise<void> {
  const view = await session.client.call("status", { signal: session.signal });
  const mayWait = view.unsettled.length > 0 || view.tasks.running < view.tasks.desired;
  const isText = session.output === "table";
  const [transfers, failing] = await Promise.all([
    isText && mayWait ? transfersNow(session) : [],
    isText && view.services > 0 ? failingServices(session) : [],
  ]);
  const fetching = transfers.map((transfer) => ["fetching", transferText(transfer)] as const);
  show(session, view, (shown) => statusText(shown, { fetching, failing }, session.now()));
}

/** Services with failing requests, worst first. */
type Failing = readonly (readonly [key: string, share: string])[];

async function failingServices(session: Session): Promise<Failing> {
  const signal = timeoutSignal(figuresMs, session.signal);
  const figures = await session.client
    .call("listFigures", { query: { of: "services" }, signal })
    .catch(() => undefined);
  if (!figures?.rows.some(({ failuresPerSecond }) => failuresPerSecond)) return [];
  const { FigureIndex } = await import("../../../ui/model/index.ts");
  return [...new FigureIndex(figures).failing];
}

function statusText(
  view: StatusView,
  { fetching, failing }: { readonly fetching: Facts; readonly failing: Failing },
  nowMs: number,
): string {
  const { attention } = view;
  const told = new Set(attention?.map(({ object }) => object));
  // Services without an alert are still converging. An older daemon sends no alerts, only these and
  // warnings.
  const unsettled = view.unsettled.filter(({ service }) => !told.has(`service/${service}`));
  const below = view.unsettled.length - unsettled.length;
  const warnings = attention === undefined ? view.warnings : [];
  // A replica that is pending or backing off has no task.
  const desired = Math.max(view.tasks.desired, view.tasks.running + missingReplicas(view));
  const unsure = view.nodes.suspect > 0 ? " at last report" : "";
  const rows: Facts = [
    ["cluster", view.clusterName ? `${view.clusterName} (${view.clusterId})` : view.clusterId],
    ["node", `${view.node.name} (skein ${view.version})`],
    ["state", healthText(view)],
    ["leader", view.leader ?? "none"],
    ...(view.feeder === null ? [] : [["follows", view.feeder] as const]),
    ["nodes", nodesText(view)],
    ["services", servicesText(view)],
    ...unsettled.flatMap(unsettledRows),
    ...(unsettled.length > 0 && below > 0 ? [["", `and ${below} more, see below`] as const] : []),
    ...fetching,
    ...failing.map((each) => ["failing", each.join(": ")] as const),
    ["tasks", `${view.tasks.running} of ${desired} running${unsure}`],
    ...certificateRows(view, nowMs),
    ...warnings.map((warning) => ["warning", warning] as const),
    ["log", `term ${view.term}, committed ${view.commitIndex}, applied ${view.appliedIndex}`],
  ];
  const facts = factsText(rows, 12);
  if (attention === undefined) return facts;
  // A lost quorum or a slow start raises an alert only after a delay.
  const isOpen = !view.quorum.hasQuorum || view.tasks.running < desired;
  if (attention.length === 0 && isOpen)
    return `${facts}\nThe cluster has not converged yet. If that persists, an alert appears here.\n`;
  const key = failing[0]?.[0];
  if (attention.length === 0 && key !== undefined)
    return `${facts}\nRequests are failing, although all tasks run. Check their logs: skein logs ${key}\n`;
  return `${facts}\n${attentionText(attention, nowMs)}`;
}

function missingReplicas({ unsettled }: StatusView): number {
  return unsettled.reduce((sum, { desired, running }) => sum + Math.max(0, desired - running), 0);
}

function healthText({ quorum }: StatusView): string {
  if (!quorum.hasQuorum) return `degraded: ${describeMissingLeader(quorum)}`;
  const voters = `${quorum.votersAlive} of ${quorum.voters} voters`;
  return quorum.votersAlive < quorum.voters ? `degraded: ${voters}` : `healthy: ${voters}`;
}

function nodesText({ nodes }: StatusView): string {
  const { total, alive, suspect, failed, left, draining } = nodes;
  const others = [
    [suspect, "suspect"],
    [failed, "failed"],
    [left, "left"],
  ] as const;
  const parts = others.filter(([count]) => count > 0).map(([count, what]) => `${count} ${what}`);
  if (draining.length > 0) parts.push(`drained: ${draining.join(" ")}`);
  return [`${alive} of ${total} alive`, ...parts].join(", ");
}

function servicesText({ services, asleep, unsettled }: StatusView): string {
  const all = asleep === undefined ? String(services) : `${services}, ${asleep} asleep`;
  return unsettled.length === 0 ? all : `${all}, ${unsettled.length} not converged`;
}

function unsettledRows({
  service,
  running,
  desired,
  reasons,
}: StatusView["unsettled"][number]): Facts {
  return [
    ["", `${service} ${running}/${desired}`],
    ...reasons.map((reason) => ["", `  ${reason}`] as const),
  ];
}

/** Formats the expiry of the node certificate. The daemon renews it and warns on failure. */
function certificateRows({ certificateExpiresAt }: StatusView, nowMs: number): Facts {
  if (certificateExpiresAt === null) return [];
  const leftMs = Date.parse(certificateExpiresAt) - nowMs;
  const days = counted(Math.floor(leftMs / 86_400_000), "day");
  return [["certificate", leftMs <= 0 ? "expired" : `expires in ${days}`]];
}
