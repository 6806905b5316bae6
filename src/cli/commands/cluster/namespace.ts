// Implements `skein ns`: lists and removes namespaces, and sets their quotas.

import type { NamespaceView, RemovalResult, VolumeView } from "../../../api/contract/index.ts";
import { waitUntilGone } from "../../../client/rollout/wait-until-gone.ts";
import { formatBytesCompact, formatCpusCompact, parseBytes } from "../../../lib/units.ts";
import { readCpuMillis } from "../../../model/spec/scalars.ts";
import { describeKeptStorage } from "../../output/format-kept-storage.ts";
import { formatTable } from "../../output/table.ts";
import { warnOfUnreachableNodes } from "../../rollout/unreachable-nodes.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDestructive, describeAffectedService } from "../../session/confirm-destructive.ts";
import { confirmDropped, singleFlag } from "../../session/confirm-dropped.ts";
import { type Session, show } from "../../session/session.ts";
import { type QueueFlags, toQueueQuery } from "./queue.ts";

/** `skein ns ls` */
export async function listNamespaces(
  session: Session,
  // Only `-n` filters this list; SKEIN_NAMESPACE would hide what the user is looking for.
  { namespace }: { readonly namespace?: string },
): Promise<void> {
  const views =
    namespace === undefined
      ? await session.client.call("listNamespaces", { signal: session.signal })
      : [await findNamespace(session, namespace)];
  show(session, views, formatNamespaceTable);
}

async function findNamespace(
  { client, signal }: Session,
  namespace: string,
): Promise<NamespaceView> {
  const views = await client.call("listNamespaces", { signal });
  const found = views.find((view) => view.namespace === namespace);
  if (found !== undefined) return found;
  throw new CliError(
    "not_found",
    `Namespace "${namespace}" is empty or does not exist. See: skein ns ls`,
  );
}

/** Formats the reservations of each namespace, as used/limit where there is a quota. */
function formatNamespaceTable(views: readonly NamespaceView[]): string {
  const formatUsage = (
    used: string,
    limit: number | undefined,
    text: (amount: number) => string,
  ) => (limit === undefined ? used : `${used}/${text(limit)}`);
  return formatTable(
    ["NAMESPACE", "SERVICES", "TASKS", "CPU", "MEMORY"],
    views.map(({ namespace, services, tasks, cpuMillis, memoryBytes, quota }) => [
      namespace,
      formatUsage(String(services), quota.services, String),
      formatUsage(String(tasks), quota.tasks, String),
      formatUsage(formatCpusCompact(cpuMillis), quota.cpuMillis, formatCpusCompact),
      formatUsage(formatBytesCompact(memoryBytes), quota.memoryBytes, formatBytesCompact),
    ]),
  );
}

type QuotaFlags = YesFlag & {
  readonly cpus?: string;
  readonly memory?: string;
  readonly tasks?: string;
  readonly services?: string;
  readonly none?: boolean;
};

/** `skein ns quota NAMESPACE [--cpus N] …`: without a flag it shows the quota. */
export async function namespaceQuota(
  session: Session,
  namespace: string,
  flags: QuotaFlags,
): Promise<void> {
  const { client, signal } = session;
  const params = { namespace };
  const quota = parseQuota(flags);
  if (flags.none === true && Object.keys(quota).length > 0) {
    throw new CliError(
      "usage",
      "--none removes the quota and cannot be combined with limits. Give one or the other.",
    );
  }
  if (flags.none !== true && Object.keys(quota).length === 0) {
    show(session, await findNamespace(session, namespace), (view) => formatNamespaceTable([view]));
    return;
  }
  if (flags.none !== true) {
    const views = await client.call("listNamespaces", { signal });
    const current = views.find((each) => each.namespace === namespace);
    await confirmDropped(session, flags, {
      subject: `the quota of ${namespace}`,
      before: listQuotaSettings(current?.quota ?? {}),
      after: listQuotaSettings(quota),
    });
  }
  const view = await client.call("setQuota", { params, body: quota, signal });
  show(session, view, (shown) => formatNamespaceTable([shown]));
}

function listQuotaSettings({ cpuMillis, memoryBytes, tasks, services }: NamespaceView["quota"]) {
  const format = (amount: number | undefined, toText: (amount: number) => string) =>
    amount === undefined ? undefined : toText(amount);
  return [
    ...singleFlag(
      "--cpus",
      format(cpuMillis, (millis) => String(millis / 1_000)),
    ),
    ...singleFlag("--memory", format(memoryBytes, formatBytesCompact)),
    ...singleFlag("--tasks", format(tasks, String)),
    ...singleFlag("--services", format(services, String)),
  ];
}

function parseQuota({ cpus, memory, tasks, services }: QuotaFlags): NamespaceView["quota"] {
  return {
    ...parseLimit("cpuMillis", "--cpus", cpus, readCpuMillis, "4 or 0.5"),
    ...parseLimit("memoryBytes", "--memory", memory, parseBytes, "8g"),
    ...parseLimit("tasks", "--tasks", tasks, readCount, "20"),
    ...parseLimit("services", "--services", services, readCount, "10"),
  };
}

function parseLimit(
  key: keyof NamespaceView["quota"],
  flag: string,
  text: string | undefined,
  read: (text: string) => number | undefined,
  example: string,
): NamespaceView["quota"] {
  if (text === undefined) return {};
  const amount = read(text);
  if (amount !== undefined) return { [key]: amount };
  throw new CliError("usage", `Invalid value "${text}" for ${flag}. Write for example ${example}`);
}

function readCount(text: string): number | undefined {
  return /^\d{1,7}$/.test(text) ? Number(text) : undefined;
}

/** `skein ns rm NAMESPACE`: removes all services of the namespace, its quota and its sources. */
export async function removeNamespace(
  session: Session,
  namespace: string,
  flags: QueueFlags & YesFlag,
): Promise<void> {
  await confirmDestructive(session, flags, "removes", async () => {
    const services = await session.client.call("listServices", {
      query: { namespace },
      signal: session.signal,
    });
    return services.map(describeAffectedService);
  });
  const done = await session.client.call("removeNamespace", {
    params: { namespace },
    query: toQueueQuery(flags),
    signal: session.signal,
  });
  if (done.isSourceRemoved) session.note(`${namespace} no longer follows its Git repository.\n`);
  await waitUntilGone(session, { namespace });
  await showRemoved(session, [done]);
  await warnOfUnreachableNodes(session, [{ namespace }]);
}

/** Prints the removed services and the data that was kept. Returns the number of kept volumes. */
export async function showRemoved(
  session: Session,
  responses: readonly RemovalResult[],
): Promise<number> {
  const removed = responses.flatMap((each) => each.removed).sort();
  const volumes = responses.flatMap((each) => each.volumes);
  const unnamedOn = new Set(responses.flatMap((each) => each.unnamedVolumesOn));
  if (unnamedOn.size > 0) {
    session.note(
      `anonymous volumes are kept on ${[...unnamedOn].join(", ")}. See: skein volume ls\n`,
    );
  }
  const { client, signal } = session;
  const hasData = volumes.length > 0 || responses.some(({ storage }) => storage?.length);
  const list = hasData
    ? await client.call("listVolumes", { signal }).catch(() => undefined)
    : undefined;
  const found = list?.unanswered.length === 0 ? filterExisting(volumes, list.volumes) : volumes;
  if (session.output === "json") {
    session.print(`${JSON.stringify({ removed, volumes: found })}\n`);
    return found.length;
  }
  session.print(removed.map((key) => `removed ${key}\n`).join(""));
  const outdated = list?.volumes.filter(({ isOutdated }) => isOutdated) ?? [];
  const standbys = list?.volumes.filter(({ role }) => role === "standby") ?? [];
  const current = found.map(({ volume, nodes }) => ({
    volume,
    nodes: nodes.filter(
      (node) =>
        ![...outdated, ...standbys].some((copy) => copy.name === volume && copy.node === node),
    ),
  }));
  for (const { volume, nodes } of current) {
    const where = nodes.length === 0 ? "" : ` on ${nodes.join(", ")}`;
    session.print(`kept the data of volume ${volume}${where}\n`);
    for (const { node } of standbys.filter(({ name }) => name === volume))
      session.note(`kept the standby of ${volume} on ${node}\n`);
  }
  session.note(describeKeptStorage(responses, current, list?.volumes));
  return found.length;
}

/** Narrows the possible locations in the replicated state to the volumes that nodes report. */
function filterExisting(
  kept: RemovalResult["volumes"],
  existing: readonly VolumeView[],
): RemovalResult["volumes"] {
  const copies = Map.groupBy(existing, ({ name }) => name);
  return kept.flatMap(({ volume }) => {
    const nodes = copies.get(volume)?.map(({ node }) => node);
    return nodes === undefined ? [] : { volume, nodes: nodes.sort() };
  });
}
