// Implements `skein inspect`, which describes a service, task or node.

import type { NetworkView, ServiceView, TaskView } from "../../../api/contract/index.ts";
import { reasonsOf } from "../../../features/services/io/rollout/reasons.ts";
import { codeOf } from "../../../lib/index.ts";
import { shortEndpoints } from "../../output/addresses-text.ts";
import { specFacts } from "../../output/spec-facts.ts";
import { type Facts, factsText, shortImage, table } from "../../output/table.ts";
import { statusWord, transfersFor } from "../../output/task-table.ts";
import { transferText } from "../../output/transfer-watch.ts";
import { findNamed, findTask } from "../../session/find-task.ts";
import { type Session, show, warnWithoutQuorum } from "../../session/session.ts";
import { inspectNode } from "../cluster/node.ts";
import { recentEvents, recentText } from "./recent-events.ts";
import { replicasText } from "./see.ts";

type Inspected = {
  readonly service: ServiceView;
  /** Null until all nodes are upgraded. */
  readonly network: NetworkView | null;
  readonly tasks: readonly TaskView[];
};

/** `skein inspect SERVICE[.SLOT]|NODE`. A service takes precedence over a node of the same name. */
export async function inspect(session: Session, text: string): Promise<void> {
  const { client, signal } = session;
  let named: Awaited<ReturnType<typeof findNamed>>;
  try {
    named = await findNamed(session, text);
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
    recentEvents(session, `${namespace}/${task?.name ?? name}`),
  ]);
  const fetching: Facts = (await transfersFor(session, tasks, [service]))
    .filter(({ image, node }) => image === service.image && node === (task?.node ?? node))
    .map((transfer) => ["fetching", transferText(transfer)]);
  show(
    session,
    { service, network, tasks, events },
    (all) =>
      (task ? taskText(task, all, fetching) : serviceText(all, fetching)) +
      recentText(events, session.now()),
  );
}

const maxPlaces = 10;
const maxReasons = 5;
const noAddress = "none until all nodes are upgraded";

function serviceText({ service, network, tasks }: Inspected, fetching: Facts): string {
  const head = rowsText([
    ["service", `${service.namespace}/${service.name} (revision ${service.revision})`],
    ["image", shortImage(service.image)],
    ["replicas", `${replicasText(service)}, ${service.mode}`],
    ["update", service.rollout === "normal" ? "" : service.rollout.replace("_", " ")],
    ...reasonsOf({ ...service, pending: service.pending.slice(0, maxReasons) }).map(
      (reason) => ["reason", reason] as const,
    ),
    ...fetching,
    ...specFacts(service.spec),
    ["depends_on", service.spec.dependsOn?.map((on) => on.service).join(", ") ?? ""],
    ["published", shortEndpoints(service).join(", ")],
    ["address", network?.address ?? noAddress],
    ["names", network?.names.join(", ") ?? ""],
    ["all healthy", network?.names.length ? `tasks.${service.name}` : ""],
    ...networkRows(network),
  ]);
  const empty = (network?.places ?? []).filter(
    ({ address }) => !tasks.some((task) => task.address === address),
  );
  const rows = [
    ...tasks.map((task) => [
      task.name,
      task.address ?? "-",
      task.node,
      stateText(task),
      task.listens?.join(",") || "-",
    ]),
    ...empty.map(({ name, address }) => [name, address, "-", "no task", "-"]),
  ];
  if (rows.length === 0) return head;
  const cut = { after: maxPlaces, see: `skein ps ${service.namespace}/${service.name}` };
  return `${head}\n${table(["SLOT", "ADDRESS", "NODE", "STATUS", "LISTENS ON"], rows, { cut })}`;
}

function taskText(task: TaskView, { service: its, network }: Inspected, fetching: Facts): string {
  const { name, namespace, service, listens, address } = task;
  const place = name.slice(service.length + 1);
  const names = [
    name,
    `${service}-${place}`,
    `${name}.${namespace}`,
    `${name}.${namespace}.svc.cluster.local`,
  ];
  return rowsText([
    ["task", `${namespace}/${name} (${task.id}, revision ${task.revision})`],
    ["image", shortImage(task.image)],
    ["status", stateText(task)],
    ["message", task.message],
    ["remedy", its.troubles?.find(({ message }) => message === task.message)?.remedy ?? ""],
    ...fetching,
    ["restarts", task.restarts === 0 ? "" : String(task.restarts)],
    ["node", task.node],
    ["placed", task.placement],
    // The spec of an earlier revision is not available here.
    ...(task.revision === its.revision ? specFacts(its.spec) : []),
    ["container", task.containerId ?? ""],
    ["host ports", task.ports.join(", ")],
    ["address", network === null ? noAddress : (address ?? "")],
    ["names", address !== undefined && network?.names.length ? names.join(", ") : ""],
    ["listens on", listens === undefined ? "" : listens.join(", ") || "no port"],
    ...networkRows(network),
  ]);
}

function stateText(task: TaskView): string {
  const health = task.health === "none" ? [] : [task.health];
  return [
    statusWord(task),
    ...health,
    ...(task.hasNames === false ? ["no service discovery"] : []),
  ].join(", ");
}

function networkRows(network: NetworkView | null): Facts {
  if (network === null) return [];
  const { networks, isInternal, allow, callers, callees, otherNames } = network;
  const on = networks.map(({ name, aliases }) =>
    aliases.length === 0 ? name : `${name} (as ${aliases.join(", ")})`,
  );
  return [
    ["networks", `${on.join(", ") || "none"}${isInternal ? "; internal: no egress" : ""}`],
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

function rowsText(facts: Facts): string {
  return factsText(facts, 13);
}
