// Implements `skein status`, which prints the cluster's health and its alerts.

import { describeMissingLeader } from "../../../api/client/format-quorum.ts";
import type { AlertView, StatusView } from "../../../api/contract/index.ts";
import { pluralize } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { defaultAddressRange } from "../../../model/state/network/address-range.ts";
import { formatOldProxy } from "../../output/old-proxies.ts";
import { type DetailRows, formatAge, formatDetails } from "../../output/table.ts";
import { fetchTransfers, formatTransfer } from "../../output/transfer-watch.ts";
import { requireSupportedDaemon } from "../../session/daemon-version.ts";
import { type Session, show } from "../../session/session.ts";

/** Metrics come from all nodes, and an unreachable one must not delay the status. */
const metricsTimeoutMs = 1_000;

/** `skein status` */
export async function status(session: Session): Promise<void> {
  const view = await session.client.call("status", { signal: session.signal });
  requireSupportedDaemon(view);
  const mayWait = view.unsettled.length > 0 || view.tasks.running < view.tasks.desired;
  const isText = session.output === "table";
  const [transfers, failing, volumes, sources] = await Promise.all([
    isText && mayWait ? fetchTransfers(session) : [],
    isText && view.services > 0 ? fetchFailingServices(session) : [],
    isText && view.hasPools ? fetchVolumeRows(session) : [],
    isText && view.hasSources
      ? import("../sources/inspect.ts").then((each) => each.fetchStatusRows(session))
      : [],
  ]);
  const fetching = transfers.map((transfer) => ["fetching", formatTransfer(transfer)] as const);
  show(session, view, (shown) =>
    formatStatus(shown, { fetching, failing, features: [...volumes, ...sources] }, session.now()),
  );
}

async function fetchVolumeRows({ client, signal, now }: Session): Promise<DetailRows> {
  const { protectionRows } = await import("../storage/replication/format-protection.ts");
  return protectionRows(await client.call("listProtectedVolumes", { signal }), now());
}

/** Services with failing requests, worst first. */
type Failing = readonly (readonly [key: string, share: string])[];

async function fetchFailingServices(session: Session): Promise<Failing> {
  const signal = timeoutSignal(metricsTimeoutMs, session.signal);
  const metrics = await session.client
    .call("listFigures", { query: { of: "services" }, signal })
    .catch(() => undefined);
  if (!metrics?.rows.some(({ failuresPerSecond }) => failuresPerSecond)) return [];
  const { MetricsIndex } = await import("../../../ui/model/index.ts");
  return [...new MetricsIndex(metrics).failing];
}

function formatStatus(
  view: StatusView,
  {
    fetching,
    failing,
    features,
  }: { readonly fetching: DetailRows; readonly features: DetailRows; readonly failing: Failing },
  nowMs: number,
): string {
  const { attention: alerts } = view;
  const alerted = new Set(alerts.map(({ object }) => object));
  // Services without an alert are still converging.
  const unsettled = view.unsettled.filter(({ service }) => !alerted.has(`service/${service}`));
  const below = view.unsettled.length - unsettled.length;
  // A replica that is pending or backing off has no task.
  const desired = Math.max(view.tasks.desired, view.tasks.running + countMissingReplicas(view));
  const staleNote = view.nodes.suspect > 0 ? " at last report" : "";
  const rows: DetailRows = [
    ...worstAlertRows(alerts),
    ["cluster", view.clusterName ? `${view.clusterName} (${view.clusterId})` : view.clusterId],
    ["node", `${view.node.name} (skein ${view.version})`],
    ["quorum", formatQuorum(view)],
    ["leader", view.leader ?? "none"],
    ...(view.feeder === null ? [] : [["follows", view.feeder] as const]),
    ["nodes", formatNodes(view)],
    ...addressRows(view),
    ...rangeRows(view),
    ["services", formatServices(view)],
    ...unsettled.flatMap(unsettledRows),
    ...(unsettled.length > 0 && below > 0 ? [["", `and ${below} more, see below`] as const] : []),
    ...fetching,
    ...failing.map((each) => ["failing", each.join(": ")] as const),
    ["tasks", `${view.tasks.running} of ${desired} running${staleNote}`],
    ...features,
    ...oldProxyRows(view, nowMs),
    ...certificateRows(view, nowMs),
    ["log", `term ${view.term}, committed ${view.commitIndex}, applied ${view.appliedIndex}`],
  ];
  const facts = formatDetails(rows, 12);
  // A lost quorum or a slow start raises an alert only after a delay.
  const isConverging = !view.quorum.hasQuorum || view.tasks.running < desired;
  if (alerts.length === 0 && isConverging)
    return `${facts}\nThe cluster has not converged yet. If that persists, an alert appears here.\n`;
  const key = failing[0]?.[0];
  if (alerts.length === 0 && key !== undefined)
    return `${facts}\nRequests are failing, although all tasks run. Check their logs: skein logs ${key}\n`;
  return `${facts}\n${formatAlerts(alerts, nowMs)}`;
}

/** The daemon sorts the alerts by severity. */
function worstAlertRows([worst, ...others]: readonly AlertView[]): DetailRows {
  if (worst === undefined) return [];
  const more = others.length === 0 ? "" : `, and ${pluralize(others.length, "more alert")}`;
  return [["alert", `${worst.severity}: ${formatSubject(worst.object)}${more}, see below`]];
}

function formatSubject(object: string): string {
  return object.replace(/^(?:service|node)\//, "");
}

function addressRows({ publicAddress }: StatusView): DetailRows {
  if (publicAddress === undefined) return [];
  const { address, holders } = publicAddress;
  return [
    [
      "address",
      holders.length > 0 ? `${address} on ${holders.join(", ")}` : `${address}, no known holder`,
    ],
  ];
}

function rangeRows({ addressRange = defaultAddressRange }: StatusView): DetailRows {
  return addressRange === defaultAddressRange ? [] : [["range", addressRange]];
}

function oldProxyRows({ oldProxies = [] }: StatusView, nowMs: number): DetailRows {
  const [first] = oldProxies;
  if (first === undefined) return [];
  return [
    ...oldProxies.map((proxy) => ["old proxy", formatOldProxy(proxy, nowMs)] as const),
    [
      "",
      `They end by themselves. To close those of one node now: skein node close-old-proxies ${first.node}`,
    ],
  ];
}

function countMissingReplicas({ unsettled }: StatusView): number {
  return unsettled.reduce((sum, { desired, running }) => sum + Math.max(0, desired - running), 0);
}

function formatQuorum({ quorum }: StatusView): string {
  if (!quorum.hasQuorum) return `degraded: ${describeMissingLeader(quorum)}`;
  const voters = `${quorum.votersAlive} of ${quorum.voters} voters`;
  return quorum.votersAlive < quorum.voters ? `degraded: ${voters}` : voters;
}

function formatNodes({ nodes }: StatusView): string {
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

function formatServices({ services, asleep, unsettled }: StatusView): string {
  const all = asleep === undefined ? String(services) : `${services}, ${asleep} asleep`;
  return unsettled.length === 0 ? all : `${all}, ${unsettled.length} not converged`;
}

function unsettledRows({
  service,
  running,
  desired,
  reasons,
}: StatusView["unsettled"][number]): DetailRows {
  return [
    ["", `${service} ${running}/${desired}`],
    ...reasons.map((reason) => ["", `  ${reason}`] as const),
  ];
}

/** Formats the expiry of the node certificate. The daemon renews it and warns on failure. */
function certificateRows({ certificateExpiresAt }: StatusView, nowMs: number): DetailRows {
  if (certificateExpiresAt === null) return [];
  const leftMs = Date.parse(certificateExpiresAt) - nowMs;
  const days = pluralize(Math.floor(leftMs / 86_400_000), "day");
  return [["certificate", leftMs <= 0 ? "expired" : `expires in ${days}`]];
}

/** Formats alerts with the daemon's text, which the dashboard and the terminal UI also show. */
function formatAlerts(alerts: readonly AlertView[], nowMs: number): string {
  const count = alerts.length;
  if (count === 0) return "No alerts.\n";
  const blocks = alerts.map(({ severity, object, since, cause, remedy, actions }) =>
    formatDetails(
      [
        [severity, `${formatSubject(object)}, for ${formatAge(since, nowMs)}`],
        ["", cause],
        ["", remedy],
        ...actions.map(({ label, command }) => ["", `${label}: ${command}`] as const),
      ],
      12,
    ),
  );
  return [`${pluralize(count, "alert")}:\n`, ...blocks].join("\n");
}
