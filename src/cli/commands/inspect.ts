import type { NetworkView, ServiceView, TaskView } from "../../api/index.ts";
import { shortEndpoints } from "../addresses-text.ts";
import { findNamed, findTask } from "../find-task.ts";
import { type Session, show, warnWithoutQuorum } from "../session.ts";
import { shortImage, table } from "../table.ts";
import { replicasText, statusWord } from "./see.ts";

type Inspected = {
  readonly service: ServiceView;
  /** Null until all machines are upgraded. */
  readonly network: NetworkView | null;
  readonly tasks: readonly TaskView[];
};

type Rows = readonly (readonly [string, string])[];

/** `skein inspect SERVICE[.SLOT]` */
export async function inspect(session: Session, text: string): Promise<void> {
  const { client, signal } = session;
  const { service, task: asked } = await findNamed(session, text);
  const { namespace, name, address } = service;
  const params = { namespace, name };
  const network =
    address === undefined ? null : await client.call("serviceNetwork", { params, signal });
  if (asked === undefined) {
    const tasks = await client.call("listTasks", { query: { namespace, service: name }, signal });
    show(session, { service, network, tasks }, serviceText);
  } else {
    const task = await findTask(session, text);
    show(session, { service, network, tasks: [task] }, () => taskText(task, network));
  }
  await warnWithoutQuorum(session);
}

const noAddress = "none until all machines are upgraded";

function serviceText({ service, network, tasks }: Inspected): string {
  const head = rowsText([
    ["service", `${service.namespace}/${service.name} (revision ${service.revision})`],
    ["image", shortImage(service.image)],
    ["replicas", `${replicasText(service)}, ${service.mode}`],
    ...service.pending.map((reason) => ["pending", reason] as const),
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
  return `${head}\n${table(["PLACE", "ADDRESS", "NODE", "STATUS", "LISTENS ON"], rows)}`;
}

function taskText(task: TaskView, network: NetworkView | null): string {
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
    ["node", task.node],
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
  return [statusWord(task), ...health, ...(task.hasNames === false ? ["finds no names"] : [])].join(
    ", ",
  );
}

function networkRows(network: NetworkView | null): Rows {
  if (network === null) return [];
  const { networks, isInternal, allow, callers, callees, otherNames } = network;
  const on = networks.map(({ name, aliases }) =>
    aliases.length === 0 ? name : `${name} (as ${aliases.join(", ")})`,
  );
  return [
    ["networks", `${on.join(", ") || "none"}${isInternal ? "; internal: no way out" : ""}`],
    [
      "callers",
      `${callers.join(", ") || "no other service"}${allow === null ? "" : " (by x-network.allow)"}`,
    ],
    ["may call", callees.join(", ") || "no other service"],
    [
      "also knows",
      Object.entries(otherNames)
        .map((pair) => pair.join(" = "))
        .join(", "),
    ],
  ];
}

/** Without those that have nothing to say. */
function rowsText(rows: Rows): string {
  return rows.map(([name, value]) => (value === "" ? "" : `${name.padEnd(13)}${value}\n`)).join("");
}
