import type {
  ImageTransfer,
  NodeView,
  ServiceView,
  StatusView,
  TaskView,
} from "../../api/index.ts";
import { counted } from "../../kernel/index.ts";
import { shortEndpoints } from "../addresses-text.ts";
import { attentionText } from "../attention-text.ts";
import { transfersNow, transferText } from "../images/transfer-watch.ts";
import { findService, type Session, show, warnWithoutQuorum, withoutQuorum } from "../session.ts";
import {
  age,
  bytes,
  cores,
  exactCores,
  type Facts,
  factsText,
  shortImage,
  table,
} from "../table.ts";
import { taskTable, transfersFor } from "../task-table.ts";
import { showQueued } from "./queue.ts";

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

/** `skein node ls` */
export async function listNodes(session: Session): Promise<void> {
  const nodes = await session.client.call("listNodes", { signal: session.signal });
  show(session, nodes, (views) => nodeTable(views, session.now()));
  await warnWithoutQuorum(session);
}

function nodeTable(nodes: readonly NodeView[], nowMs: number): string {
  const headings = [
    "NAME",
    "STATUS",
    "ROLE",
    "TASKS",
    "CPU",
    "MEMORY",
    "ADDRESS",
    "AGE",
    "VERSION",
  ];
  return table(
    headings,
    nodes.map((node) => [
      `${node.name}${node.isSelf ? "*" : ""}`,
      node.eligibility === "drain" ? `${node.status},drain` : node.status,
      node.role,
      String(node.tasks),
      cpuText(node),
      memoryText(node),
      node.address,
      age(node.admittedAt, nowMs),
      node.version || "-",
    ]),
    { spare: ["AGE", "ADDRESS"] },
  );
}

/** Used of all, and what tasks have reserved. */
function cpuText({ cpu }: NodeView): string {
  const used = cpu.usedMillis === null ? "" : `${cores(cpu.usedMillis)}/`;
  return `${used}${cores(cpu.capacityMillis)} (req ${exactCores(cpu.reservedMillis)})`;
}

function memoryText({ memory }: NodeView): string {
  const used = memory.usedBytes === null ? "" : `${bytes(memory.usedBytes)}/`;
  return `${used}${bytes(memory.capacityBytes)} (req ${bytes(memory.reservedBytes)})`;
}

type Quiet = { readonly quiet?: boolean };

function showNames(session: Session, views: readonly (ServiceView | TaskView)[]): void {
  const names = [...new Set(views.map(({ namespace, name }) => `${namespace}/${name}`))];
  show(session, names, () => names.map((name) => `${name}\n`).join(""));
}

/** `skein ls` */
export async function listServices(session: Session, { quiet }: Quiet = {}): Promise<void> {
  const query = { namespace: session.namespace };
  const services = await session.client.call("listServices", { query, signal: session.signal });
  if (quiet) return showNames(session, services);
  show(session, services, (views) => serviceTable(views, session.now()));
  if (services.length === 0) await noteEmpty(session);
  await showQueued(session);
  await warnWithoutQuorum(session);
}

function serviceTable(services: readonly ServiceView[], nowMs: number): string {
  const headings = [
    "NAMESPACE",
    "NAME",
    "MODE",
    "REPLICAS",
    "UPDATED",
    "IMAGE",
    "ADDRESS",
    "ENDPOINTS",
    "AGE",
  ];
  return table(
    headings,
    services.map((service) => [
      service.namespace,
      service.name,
      service.mode,
      replicasText(service) + (service.rollout === "paused" ? " (update paused)" : ""),
      String(service.updated),
      shortImage(service.image),
      service.address ?? "-",
      shortEndpoints(service, { urlsMax: 4 }).join(","),
      age(service.createdAt, nowMs),
    ]),
    { spare: ["ADDRESS", "MODE", "UPDATED", "AGE"] },
  );
}

/** `3/3`, and of a job also what is done: `1/1 (3/5 completed)`. */
export function replicasText(service: ServiceView): string {
  const { running, desired, completed, job, spec } = service;
  const now = `${running}/${desired}`;
  if (spec.isStopped === true) return `${now} (stopped)`;
  if (service.isAsleep) return `${now} (asleep)`;
  if (spec.autoscale) return `${now} (auto ${spec.autoscale.min}-${spec.autoscale.max})`;
  const run = job?.runs.at(-1);
  if (run === undefined) return completed === 0 ? now : `${now} (${completed} completed)`;
  const of = job?.completions ?? run.succeeded;
  return `${now} (${run.succeeded}/${of} completed)`;
}

/** `skein ps [SERVICE…]` */
export async function listTasks(
  session: Session,
  names: readonly string[],
  { quiet }: Quiet = {},
): Promise<void> {
  const { client, namespace, signal } = session;
  const named = await Promise.all(names.map((name) => findService(session, name)));
  const found = [
    ...new Map(named.map((each) => [`${each.namespace}/${each.name}`, each])).values(),
  ];
  const queries =
    found.length === 0
      ? [{ namespace }]
      : found.map((each) => ({ namespace: each.namespace, service: each.name }));
  const tasks = (
    await Promise.all(queries.map((query) => client.call("listTasks", { query, signal })))
  ).flat();
  if (quiet) return showNames(session, tasks);
  const asked =
    session.output === "json" || found.length > 0
      ? found
      : await client.call("listServices", { query: { namespace }, signal });
  const transfers = await transfersFor(session, tasks, asked);
  show(session, tasks, (views) => taskTable(views, asked, transfers, session.now()));
  if (asked.length === 0) await noteEmpty(session);
  if (session.output === "table") noteStopped(session, asked);
  await warnWithoutQuorum(session);
}

/** Docker lists their containers as exited. Here they have none. */
function noteStopped({ note }: Session, services: readonly ServiceView[]): void {
  const keys = services
    .filter(({ spec }) => spec.isStopped)
    .map(({ namespace, name }) => `${namespace}/${name}`);
  if (keys.length > 0) note(`stopped: ${keys.join(", ")}\n`);
}

async function noteEmpty(session: Session): Promise<void> {
  if (session.namespace === undefined || session.output === "json") return;
  const { noteNearNamespaces } = await import("../near-names.ts");
  await noteNearNamespaces(session, session.namespace);
}
