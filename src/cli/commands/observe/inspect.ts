// Implements `skein inspect`, which describes a service, task or node.

import type { NetworkView, ServiceView, TaskView } from "../../../api/contract/index.ts";
import { listUnreadyReasons } from "../../../client/rollout/reasons.ts";
import { renderManifest } from "../../../compose/render/render-manifest.ts";
import { codeOf } from "../../../lib/index.ts";
import { listProjections, listVariables } from "../../../model/spec/diff/pod-fields.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import { containersOf } from "../../../model/spec/pod.ts";
import { formatEndpoints } from "../../output/format-addresses.ts";
import { type DetailRows, formatDetails, formatTable, shortImage } from "../../output/table.ts";
import { fetchAwaitedTransfers, formatTaskStatus } from "../../output/task-table.ts";
import { formatTransfer } from "../../output/transfer-watch.ts";
import { findTask, resolveTaskSelector } from "../../session/find-task.ts";
import { asUserText } from "../../session/qualify-commands.ts";
import { type Session, show, warnWithoutQuorum } from "../../session/session.ts";
import { inspectNode } from "../cluster/node.ts";
import { formatReplicaCount } from "./list.ts";
import { fetchRecentEvents, formatRecentEvents } from "./recent-events.ts";

type Inspected = {
  readonly service: ServiceView;
  /** Null if the service has no address. */
  readonly network: NetworkView | null;
  readonly tasks: readonly TaskView[];
};

/** `skein inspect SERVICE[.SLOT]|NODE`. A service takes precedence over a node of the same name. */
export async function inspect(session: Session, text: string): Promise<void> {
  const { client, signal } = session;
  let named: Awaited<ReturnType<typeof resolveTaskSelector>>;
  try {
    named = await resolveTaskSelector(session, text);
  } catch (error) {
    if (codeOf(error) !== "not_found") throw error;
    const nodes = await client.call("listNodes", { signal });
    const isNode =
      text.startsWith("node/") || nodes.some(({ name, id }) => text === name || text === id);
    if (!isNode) throw error;
    return await inspectNode(session, text.replace(/^node\//, ""));
  }
  await describe(
    session,
    named.service,
    named.task === undefined ? undefined : await findTask(session, text),
  );
  await warnWithoutQuorum(session);
}

async function describe(
  session: Session,
  service: ServiceView,
  task: TaskView | undefined,
): Promise<void> {
  const { client, signal } = session;
  const { namespace, name, address } = service;
  const [network, tasks, events] = await Promise.all([
    address === undefined
      ? null
      : client.call("serviceNetwork", { params: { namespace, name }, signal }),
    task ? [task] : client.call("listTasks", { query: { namespace, service: name }, signal }),
    fetchRecentEvents(session, `${namespace}/${task?.name ?? name}`),
  ]);
  const fetching: DetailRows = (await fetchAwaitedTransfers(session, tasks, [service]))
    .filter(({ image, node }) => image === service.image && node === (task?.node ?? node))
    .map((transfer) => ["fetching", formatTransfer(transfer)]);
  show(
    session,
    { service, network, tasks, events },
    (all) =>
      (task ? formatTask(task, all, fetching) : formatService(all, fetching)) +
      formatRecentEvents(events, session.now()),
  );
}

const maxSlots = 10;
const maxReasons = 5;
const noAddress = "none";

function formatService({ service, network, tasks }: Inspected, fetching: DetailRows): string {
  const { owner } = service.spec;
  const head = formatRows([
    ["service", `${service.namespace}/${service.name} (revision ${service.revision})`],
    ["workload", owner ? `${owner.kind} ${owner.name}` : ""],
    ["image", shortImage(service.image)],
    ["replicas", `${formatReplicaCount(service)}, ${service.mode}`],
    ["update", service.rollout === "normal" ? "" : service.rollout.replace("_", " ")],
    ...listUnreadyReasons({ ...service, pending: service.pending.slice(0, maxReasons) }).map(
      (reason) => ["reason", reason] as const,
    ),
    ...fetching,
    ...summarizeSpec(service.spec),
    [
      "depends_on",
      service.spec.dependsOn?.map((networkNames) => networkNames.service).join(", ") ?? "",
    ],
    ["published", formatEndpoints(service).join(", ")],
    ["address", owner ? "" : (network?.address ?? noAddress)],
    ["names", network?.names.join(", ") ?? ""],
    ["all healthy", network?.names.length && !owner ? `tasks.${service.name}` : ""],
    ...networkRows(owner ? null : network),
  ]);
  const empty = (network?.places ?? []).filter(
    ({ address }) => !tasks.some((task) => task.address === address),
  );
  const rows = [
    ...tasks.map((task) => [
      task.pod ? `${task.name} (${task.pod})` : task.name,
      task.address ?? "-",
      task.node,
      formatState(task),
      task.listens?.join(",") || "-",
    ]),
    ...empty.map(({ name, address }) => [name, address, "-", "no task", "-"]),
  ];
  if (rows.length === 0) return head;
  const cut = { after: maxSlots, see: `skein ps ${service.namespace}/${service.name}` };
  return `${head}\n${formatTable(["SLOT", "ADDRESS", "NODE", "STATUS", "LISTENS ON"], rows, { cut })}`;
}

function formatTask(
  task: TaskView,
  { service: serviceView, network }: Inspected,
  fetching: DetailRows,
): string {
  const { name, namespace, service, listens, address } = task;
  const slot = name.slice(service.length + 1);
  const names = [
    name,
    `${service}-${slot}`,
    `${name}.${namespace}`,
    `${name}.${namespace}.svc.cluster.local`,
  ];
  return formatRows([
    ["task", `${namespace}/${name} (${task.id}, revision ${task.revision})`],
    ["pod", task.pod ?? ""],
    ["image", shortImage(task.image)],
    ["status", formatState(task)],
    ["message", task.message],
    ["remedy", serviceView.troubles?.find(({ message }) => message === task.message)?.remedy ?? ""],
    ...fetching,
    ["restarts", task.restarts === 0 ? "" : String(task.restarts)],
    ["node", task.node],
    ["placed", task.placement],
    // The spec of an earlier revision is not available here.
    ...(task.revision === serviceView.revision ? summarizeSpec(serviceView.spec) : []),
    ["container", task.containerId ?? ""],
    ["host ports", task.ports.join(", ")],
    ["address", network === null ? noAddress : (address ?? "")],
    ["names", !task.pod && address !== undefined && network?.names.length ? names.join(", ") : ""],
    ["listens on", listens === undefined ? "" : listens.join(", ") || "no port"],
    ...networkRows(task.pod ? null : network),
  ]);
}

function formatState(task: TaskView): string {
  const health = task.health === "none" ? [] : [task.health];
  return [
    formatTaskStatus(task),
    ...health,
    ...(task.hasNames === false ? ["no service discovery"] : []),
  ].join(", ");
}

function networkRows(network: NetworkView | null): DetailRows {
  if (network === null) return [];
  const { networks, isInternal, allow, callers, callees, otherNames } = network;
  const networkNames = networks.map(({ name, aliases }) =>
    aliases.length === 0 ? name : `${name} (as ${aliases.join(", ")})`,
  );
  return [
    [
      "networks",
      `${networkNames.join(", ") || "none"}${isInternal ? "; internal: no egress" : ""}`,
    ],
    [
      "callers",
      `${callers.join(", ") || "no other service"}${allow === null ? "" : " (by x-network.allow)"}`,
    ],
    ["may reach", callees.join(", ") || "no other service"],
    [
      "other names",
      Object.entries(otherNames)
        .map((pair) => pair.join(" = "))
        .join(", "),
    ],
  ];
}

function formatRows(facts: DetailRows): string {
  return formatDetails(facts, 13);
}

/** Keys for which `inspect` shows the live state instead. */
const liveKeys = new Set(["image", "replicas", "networks", "depends_on"]);

/** Returns one row per key that differs from its default. */
function summarizeSpec(spec: ServiceSpec): DetailRows {
  if (spec.owner) return summarizePod(spec);
  const { services } = renderManifest({ namespace: spec.namespace, services: [spec] });
  return entriesOf(services).flatMap(([name, keys]): DetailRows => {
    if (name !== spec.name) return [["in its pod", `${name}: ${formatValue(name, keys)}`]];
    return entriesOf(keys)
      .flatMap((entry) => (entry[0] === "deploy" ? entriesOf(entry[1]) : [entry]))
      .filter(([key]) => !liveKeys.has(key))
      .map(([key, value]) => [key, formatValue(key, value)]);
  });
}

/** A Compose file cannot express a pod. Variables are listed without their values. */
function summarizePod({ template, schedule }: ServiceSpec): DetailRows {
  const containers = containersOf(template).flatMap(
    ({ name, role, template: own }): DetailRows => [
      [role === "init" ? "init" : "runs", `${name}: ${shortImage(own.image)}`],
      [
        "  variables",
        listVariables(own)
          .map(([variable]) => variable)
          .join(", "),
      ],
      [
        "  mounts",
        [
          ...own.mounts.map(({ target, kind, source }) => [target, `${kind} ${source}`]),
          ...listProjections(own),
        ]
          .map(([target, source]) => `${target} (${source})`)
          .join(", "),
      ],
    ],
  );
  return [["schedule", schedule?.cron ?? ""], ...containers];
}

function entriesOf(value: unknown): readonly (readonly [string, unknown])[] {
  return typeof value === "object" && value !== null ? Object.entries(value) : [];
}

/** Omits the values of environment variables, which may be secret. */
function formatValue(key: string, value: unknown): string {
  if (typeof value !== "object") return asUserText(String(value).replaceAll("$$", "$"));
  const parts = entriesOf(value).map(([name, part]) => {
    if (key === "environment") return name;
    const text =
      typeof part === "object" ? `(${formatValue(name, part)})` : formatValue(name, part);
    return Array.isArray(value) ? text : `${name}: ${text}`;
  });
  return parts.join(", ");
}
