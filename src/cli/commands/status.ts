import type { ImageTransfer, StatusView } from "../../api/index.ts";
import { counted } from "../../kernel/index.ts";
import { attentionText } from "../attention-text.ts";
import { transfersNow, transferText } from "../images/transfer-watch.ts";
import { type Session, show, withoutQuorum } from "../session.ts";
import { type Facts, factsText } from "../table.ts";

/** `skein status` */
export async function status(session: Session): Promise<void> {
  const view = await session.client.call("status", { signal: session.signal });
  const mayWait = view.unsettled.length > 0 || view.tasks.running < view.tasks.desired;
  const transfers = mayWait && session.output === "table" ? await transfersNow(session) : [];
  show(session, view, (shown) => statusText(shown, transfers, session.now()));
}

function statusText(view: StatusView, transfers: readonly ImageTransfer[], nowMs: number): string {
  const { attention } = view;
  const told = new Set(attention?.map(({ object }) => object));
  // What is left is on its way. An older daemon has only these, and warnings.
  const unsettled = view.unsettled.filter(({ service }) => !told.has(`service/${service}`));
  const below = view.unsettled.length - unsettled.length;
  const warnings = attention === undefined ? view.warnings : [];
  const isShort = attention?.some(({ reason }) => reason === "no_place");
  const placeless = isShort ? ", not counting those that have no place" : "";
  const unsure = view.nodes.suspect > 0 ? " when last heard of" : "";
  const rows: Facts = [
    ["cluster", view.clusterName ? `${view.clusterName} (${view.clusterId})` : view.clusterId],
    ["node", `${view.node.name} (skein ${view.version})`],
    ["state", healthText(view)],
    ["leader", view.leader ?? "none"],
    ...(view.feeder === null ? [] : [["follows", view.feeder] as const]),
    ["nodes", nodesText(view)],
    ["services", servicesText(view)],
    ...unsettled.flatMap(unsettledRows),
    ...(unsettled.length > 0 && below > 0 ? [["", `and ${below} more, told below`] as const] : []),
    ...transfers.map((transfer) => ["fetching", transferText(transfer)] as const),
    ["tasks", `${view.tasks.running} of ${view.tasks.desired} running${unsure}${placeless}`],
    ...certificateRows(view, nowMs),
    ...warnings.map((warning) => ["warning", warning] as const),
    ["log", `term ${view.term}, committed ${view.commitIndex}, applied ${view.appliedIndex}`],
  ];
  const facts = factsText(rows, 12);
  if (attention === undefined) return facts;
  // A lost quorum or a slow start is told only once it has lasted.
  const isOpen = !view.quorum.hasQuorum || view.tasks.running < view.tasks.desired;
  if (attention.length === 0 && isOpen)
    return `${facts}\nSomething is still missing. If that lasts, the cause is told here.\n`;
  return `${facts}\n${attentionText(attention, nowMs)}`;
}

function healthText({ quorum }: StatusView): string {
  if (!quorum.hasQuorum) return `degraded: ${withoutQuorum(quorum)}`;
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
  return unsettled.length === 0
    ? all
    : `${all}, ${unsettled.length} not as ${unsettled.length === 1 ? "it" : "they"} should be`;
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

/** The daemon renews it, and warns where that fails. */
function certificateRows({ certificateExpiresAt }: StatusView, nowMs: number): Facts {
  if (certificateExpiresAt === null) return [];
  const leftMs = Date.parse(certificateExpiresAt) - nowMs;
  const days = counted(Math.floor(leftMs / 86_400_000), "day");
  return [["certificate", leftMs <= 0 ? "has ended" : `ends in ${days}`]];
}
