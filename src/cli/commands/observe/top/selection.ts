// Resolves the arguments of `skein top` to a metrics query and a row filter.

import { codeOf } from "../../../../lib/index.ts";
import { CliError } from "../../../session/cli-error.ts";
import { findTask, resolveTaskSelector } from "../../../session/find-task.ts";
import type { Session } from "../../../session/session.ts";
import { rowName, type TopKind, type TopRow } from "./columns.ts";

/** Accepted names of each kind, including kubectl's. */
const kindWords: Readonly<Record<TopKind, string>> = {
  tasks: "tasks task pods pod po",
  services: "services service svc",
  nodes: "nodes node no machines machine",
  routes: "routes route",
};

export type TopSelection = {
  readonly kind: TopKind;
  readonly query: {
    readonly of: TopKind;
    readonly namespace: string | undefined;
    readonly service?: string;
    readonly node?: string;
  };
  readonly isShown: (row: TopRow) => boolean;
};

type ServiceRef = { readonly namespace: string; readonly name: string; readonly task?: string };

export async function resolveTopSelection(
  session: Session,
  words: readonly string[],
): Promise<TopSelection> {
  const named = (Object.keys(kindWords) as TopKind[]).find((kind) =>
    kindWords[kind].split(" ").includes(words[0] ?? ""),
  );
  const kind = named ?? "tasks";
  const found = await Promise.all(
    words.slice(named ? 1 : 0).map((word) => find(session, word, kind)),
  );
  const nodes = [...new Set(found.filter((each) => typeof each === "string"))];
  const services = found.filter((each) => typeof each !== "string");
  if (nodes.length > 1 && (kind === "services" || kind === "routes")) {
    throw new CliError("usage", `The ${kind} are shown for all nodes or for one: name only one`);
  }
  const [only] = services.length === 1 ? services : [];
  const [node] = nodes.length === 1 ? nodes : [];
  const isOn = (name = "") => nodes.length < 2 || nodes.includes(name);
  return {
    kind,
    query: {
      of: kind,
      namespace: services.length === 0 ? session.namespace : only?.namespace,
      ...(only && { service: only.name }),
      ...(node && { node }),
    },
    isShown: (row) =>
      isOn(kind === "nodes" ? rowName(row) : row.node) &&
      (services.length === 0 || services.some((service) => belongsTo(row, kind, service))),
  };
}

function belongsTo(row: TopRow, kind: TopKind, { namespace, name, task }: ServiceRef): boolean {
  if (kind === "services") return rowName(row) === `${namespace}/${name}`;
  const isTheTask = task === undefined || kind !== "tasks" || row.taskId === task;
  return row.namespace === namespace && row.services?.includes(name) === true && isTheTask;
}

/** Resolves a word to a service or task, or else to a node name. */
async function find(session: Session, word: string, kind: TopKind): Promise<ServiceRef | string> {
  let missing: unknown;
  if (kind !== "nodes" && !word.startsWith("node/")) {
    try {
      const { service, task } = await resolveTaskSelector(session, word);
      const { namespace, name } = service;
      return { namespace, name, ...(task && { task: (await findTask(session, word)).id }) };
    } catch (error) {
      if (codeOf(error) !== "not_found") throw error;
      missing = error;
    }
  }
  const nameOrId = word.replace(/^node\//, "");
  const nodes = await session.client.call("listNodes", { signal: session.signal });
  const node = nodes.find(({ name, id }) => nameOrId === name || nameOrId === id);
  if (node !== undefined) return node.name;
  throw missing ?? new CliError("not_found", `There is no node "${nameOrId}". See: skein node ls`);
}
