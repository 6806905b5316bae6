// Implements `skein scale`, `restart`, `stop`, `start`, `rm` and `node rm`.

import type { ServiceView, VolumeView } from "../../../api/contract/index.ts";
import { waitUntilGone, waitUntilStopped } from "../../../client/rollout/wait-until-gone.ts";
import { pluralize } from "../../../lib/index.ts";
import { isHookOf, mountsOf } from "../../../model/spec/index.ts";
import { staysDownAfterFailure } from "../../../model/spec/restart-rules.ts";
import { findAdvice, formatAdvice } from "../../hints/advice.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { formatKeyHolderNotice } from "../../output/key-holder-notice.ts";
import { formatStrandedData } from "../../output/stranded-data.ts";
import { twoNodeNotice } from "../../output/two-node-notice.ts";
import { groupInStopOrder, withDependencies } from "../../project/dependencies.ts";
import type { ManifestFlags } from "../../project/manifest-files.ts";
import { selectControllableServices } from "../../project/project-services.ts";
import { followRollout } from "../../rollout/follow.ts";
import { warnOfStorage } from "../../rollout/storage-warnings.ts";
import { warnOfUnreachableNodes } from "../../rollout/unreachable-nodes.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDestructive, describeAffectedService } from "../../session/confirm-destructive.ts";
import { resolveService, type Session, show } from "../../session/session.ts";
import { findSidecar, formatSidecarNote } from "../../session/sidecars.ts";
import { showRemoved } from "../cluster/namespace.ts";
import { forEachAllowingQueued, type QueueFlags, toQueueQuery } from "../cluster/queue.ts";

/** `skein scale web=5 [api=2 …]` */
export async function scale(
  session: Session,
  pairs: readonly string[],
  { detach, ...flags }: QueueFlags & { readonly detach?: boolean },
): Promise<void> {
  rejectSpacedPairs(pairs);
  const desired = pairs.map(parseScaleArgument);
  const found = await Promise.all(
    desired.map(async ({ name, replicas }) => ({
      service: await resolveService(session, name),
      replicas,
    })),
  );
  for (const [index, { service, replicas }] of found.entries()) {
    const sidecar = findSidecar(service, desired[index]?.name ?? "");
    if (sidecar === undefined) continue;
    const reason = formatSidecarNote(service, sidecar);
    const key = `${service.namespace}/${service.name}`;
    if (service.spec.mode.kind === "replicated" && replicas < service.desired)
      throw new CliError(
        "usage",
        `${reason} To scale the pod down: skein scale ${key}=${replicas}`,
      );
    session.note(`notice: ${reason}\n`);
  }
  // Submit all changes before waiting, so that an unschedulable service does not block the rest.
  const waits: (() => Promise<unknown>)[] = [];
  await forEachAllowingQueued(found, async ({ service, replicas }) => {
    const { namespace, name } = service;
    const applied = await session.client.call("scaleService", {
      params: { namespace, name },
      query: toQueueQuery(flags),
      body: { replicas },
      signal: session.signal,
    });
    show(session, applied, () => describeChanges(applied, false));
    for (const notice of applied.notices ?? []) session.note(`warning: ${notice}\n`);
    if (replicas > service.desired) await warnOfStorage(session, service, applied.notices);
    const scaled = { replicas, index: applied.index };
    const options = { namespace, isUpdate: false, scaled };
    waits.push(() => followRollout(session, new Set([name]), options));
  });
  if (!detach) for (const wait of waits) await wait();
  const scaledDown = found.filter(({ service, replicas }) => replicas < service.desired);
  await warnOfUnreachableNodes(
    session,
    scaledDown.map(({ service }) => service),
  );
}

/** Rejects `web 2` and suggests `web=2`. */
function rejectSpacedPairs(words: readonly string[]): void {
  const typed = words.join(" ");
  const corrected = typed.replace(/(?<=^| )([^ =]+) (?:= )?(\d+)(?= |$)/g, "$1=$2");
  if (corrected !== typed && corrected.split(" ").every((word) => word.includes("=")))
    throw new CliError("usage", `"${typed}" is not SERVICE=NUMBER. Write ${corrected}`);
}

/** `skein restart|stop|start SERVICE …` */
export async function controlServices(
  session: Session,
  action: "restart" | "stop" | "start",
  names: readonly string[],
  { detach, ...flags }: QueueFlags & YesFlag & ManifestFlags & { readonly detach?: boolean },
): Promise<void> {
  const named =
    names.length === 0
      ? await selectControllableServices(session, action, flags)
      : await resolveServices(session, names, action);
  // A start would wait in vain for a stopped dependency, so it starts those too.
  const related = action === "start" ? await withDeployedDependencies(session, named) : named;
  const found = related.filter((service) => named.includes(service) || service.spec.isStopped);
  if (action === "stop" && names.length === 0)
    await confirmDestructive(session, flags, "stops", () => found.map(describeAffectedService));
  // Each is a change of its own, and a service only waits for dependents that are already stopping.
  const groups = groupInStopOrder(related);
  const ordered = (action === "stop" ? groups : groups.toReversed())
    .flat()
    .filter((service) => found.includes(service));
  const waits: (() => Promise<unknown>)[] = [];
  await forEachAllowingQueued(ordered, async (service) => {
    const { namespace, name } = service;
    if (action !== "stop") noteNoReplicas(session, service);
    if (action !== "stop") noteSyncedFiles(session, service);
    if (action === "start" && (await hasExited(session, service)))
      await stopExitedService(session, service);
    const applied = await session.client.call("steerService", {
      params: { namespace, name },
      query: toQueueQuery(flags),
      body: { action },
      signal: session.signal,
    });
    show(session, applied, () => `${progressVerbs[action]} ${namespace}/${name}\n`);
    if (action === "start" && service.spec.isStopped) await warnOfStorage(session, service);
    // A start succeeds once the service runs, regardless of how its last rollout ended.
    const options = { namespace, isUpdate: action === "restart", changes: applied.changes };
    waits.push(() =>
      action === "stop"
        ? waitUntilStopped(session, { namespace, service: name })
        : followRollout(session, new Set([name]), options),
    );
  });
  if (!detach) for (const wait of waits) await wait();
  if (action !== "stop") return;
  const { areAllReachable } = await warnOfUnreachableNodes(session, found);
  if (detach || !areAllReachable) return;
  for (const { namespace, name } of found) session.note(`stopped ${namespace}/${name}\n`);
}

async function withDeployedDependencies(
  { client, signal }: Session,
  named: readonly ServiceView[],
): Promise<readonly ServiceView[]> {
  const dependents = named.filter(({ spec }) => spec.dependsOn !== undefined);
  const deployed: ServiceView[] = [];
  for (const namespace of new Set(dependents.map((each) => each.namespace)))
    deployed.push(...(await client.call("listServices", { query: { namespace }, signal })));
  return withDependencies(deployed, named);
}

/**
 * Resolves names to distinct services. A sidecar's name selects its pod, but is not enough to stop
 * or remove the main container.
 */
async function resolveServices(
  session: Session,
  names: readonly string[],
  action: "restart" | "stop" | "start" | "rm",
): Promise<readonly ServiceView[]> {
  const named = await Array.fromAsync(names, async (name) => {
    const service = await resolveService(session, name);
    return { service, sidecar: findSidecar(service, name) };
  });
  const byKey = Map.groupBy(named, ({ service }) => `${service.namespace}/${service.name}`);
  const found: ServiceView[] = [];
  for (const [first, ...others] of byKey.values()) {
    if (first === undefined) continue;
    const { service, sidecar } = first;
    found.push(service);
    if (sidecar === undefined || others.some((each) => each.sidecar === undefined)) continue;
    if (action === "stop" || action === "rm") {
      const advice = await findAdvice(session, action, first);
      if (advice !== undefined) throw new CliError("usage", formatAdvice(advice));
    }
    session.note(`notice: ${formatSidecarNote(service, sidecar)}\n`);
  }
  return found;
}

/**
 * Stops a service whose tasks have exited, so that a start creates new ones. A restart would be an
 * update, which is rolled back if they fail.
 */
async function stopExitedService(
  session: Session,
  { namespace, name }: ServiceView,
): Promise<void> {
  await session.client.call("steerService", {
    params: { namespace, name },
    // If the stop were queued, nothing would start the service once the quorum returns.
    query: toQueueQuery({ queue: false }),
    body: { action: "stop" },
    signal: session.signal,
  });
  await waitUntilStopped({ ...session, note: () => undefined }, { namespace, service: name });
}

function noteNoReplicas(session: Session, { namespace, name, spec }: ServiceView): void {
  const key = `${namespace}/${name}`;
  if (spec.mode.kind === "replicated" && spec.mode.replicas === 0 && !spec.autoscale)
    session.note(`notice: ${key} has no replicas. To run one: skein scale ${key}=1\n`);
}

/** Notes that a restart does not pick up edits to mounted files, unlike in Compose. */
function noteSyncedFiles(session: Session, { namespace, name, spec }: ServiceView): void {
  const paths = mountsOf(spec.template).flatMap(({ delivery }) =>
    delivery?.pieces.length ? delivery.path : [],
  );
  if (paths.length === 0) return;
  session.note(
    `notice: ${namespace}/${name} keeps ${[...new Set(paths)].join(", ")} as deployed. Only \`up\` syncs your later edits.\n`,
  );
}

/**
 * Whether all tasks have exited on their own. If only some have, notes that a start has no effect.
 */
async function hasExited(session: Session, service: ServiceView): Promise<boolean> {
  const { namespace, name, spec, job, completed } = service;
  const key = `${namespace}/${name}`;
  if (job !== null) return false;
  const staysDown = staysDownAfterFailure(spec);
  if (spec.isStopped || (completed === 0 && !staysDown)) return false;
  const query = { namespace, service: name };
  const all = await session.client.call("listTasks", { query, signal: session.signal });
  const tasks = all.filter(({ desired }) => desired === "running");
  const ended = tasks.filter(
    ({ status }) => status === "completed" || (status === "failed" && staysDown),
  );
  // A completed replica has no task after a restore.
  if (ended.length === 0) return tasks.length === 0 && completed > 0;
  if (ended.length === tasks.length) return true;
  session.note(
    `notice: ${ended.map((task) => task.name).join(", ")} exited, and is not started while other tasks run. To restart all: skein restart ${key}\n`,
  );
  return false;
}

const progressVerbs = { restart: "restarting", stop: "stopping", start: "starting" } as const;

const maxReplicas = 10_000;

/** Parses `SERVICE=NUMBER`. */
export function parseScaleArgument(text: string): {
  readonly name: string;
  readonly replicas: number;
} {
  const match = /^([^=]+)=(\d+)$/.exec(text);
  if (match?.[1] === undefined) {
    throw new CliError("usage", `"${text}" is not SERVICE=NUMBER. Write for example web=5`);
  }
  const replicas = Number(match[2]);
  if (replicas > maxReplicas) {
    throw new CliError(
      "usage",
      `"${text}" is too many: a service has at most ${maxReplicas} tasks. Use a smaller number`,
    );
  }
  return { name: match[1], replicas };
}

/** `skein rm SERVICE …`: removes them and waits until their containers are gone. */
export async function remove(
  session: Session,
  names: readonly string[],
  flags: QueueFlags & YesFlag,
): Promise<void> {
  const found = await resolveServices(session, names, "rm").catch(async (error: unknown) => {
    const isMissing = error instanceof CliError && error.code === "not_found";
    if (isMissing && (await dismissExpiredJob(session, names))) return undefined;
    throw error;
  });
  if (found === undefined) return;
  await confirmDestructive(session, flags, "removes", () => found.map(describeAffectedService));
  // The cluster removes a hook together with its service.
  const services = found.filter((job) => !found.some(({ spec }) => isHookOf(job.spec, spec)));
  const waits: (() => Promise<unknown>)[] = [];
  const remove = async ({ namespace, name }: ServiceView) => {
    const done = await session.client.call("removeService", {
      params: { namespace, name },
      query: toQueueQuery(flags),
      signal: session.signal,
    });
    waits.push(async () => {
      await waitUntilGone(session, { namespace, service: name });
      await showRemoved(session, [done]);
    });
  };
  try {
    await forEachAllowingQueued(groupInStopOrder(services).flat(), remove);
  } finally {
    // Those that were removed are reported even if a later one is refused.
    for (const wait of waits) await wait();
  }
  await warnOfUnreachableNodes(session, found);
}

/** A failed job that its time to live has removed leaves only an alert. Returns false for any other. */
async function dismissExpiredJob(session: Session, names: readonly string[]): Promise<boolean> {
  const { client, signal } = session;
  const [namespace, name] = names[0]?.split("/") ?? [];
  if (names.length > 1 || !namespace || !name || session.workloadKind) return false;
  const { attention } = await client.call("status", { signal });
  const hasAlert = attention.some(
    ({ object, reason }) => object === `service/${names[0]}` && reason === "job_failed",
  );
  if (!hasAlert) return false;
  const done = await client.call("removeService", {
    params: { namespace, name },
    query: { queue: "false" },
    signal,
  });
  await showRemoved(session, [done]);
  return true;
}

/** `skein node rm NAME … [--force]` */
export async function removeNodes(
  session: Session,
  names: readonly string[],
  { force = false, yes }: YesFlag & { readonly force?: boolean },
): Promise<void> {
  await confirmDestructive(session, { yes }, "permanently removes", () =>
    Array.fromAsync(names, async (node) => {
      const {
        name,
        status,
        tasks,
        copies = [],
      } = await session.client.call("getNode", {
        params: { node },
        signal: session.signal,
      });
      const held = copies.map((copy) => `\n    with ${copy}`).join("");
      return `node ${name} (${status}, ${pluralize(tasks, "task")}); its volume data stays on the host${held}`;
    }),
  );
  // List volumes before the nodes are removed. With --force they are usually unreachable.
  const copies = force ? [] : await listClusterVolumes(session);
  for (const node of names) {
    const removal = await session.client.call("removeNode", {
      params: { node },
      query: { force: force ? "true" : "false" },
      signal: session.signal,
    });
    const { name, volumes, storage } = removal;
    if (session.output === "json") {
      session.print(
        `${JSON.stringify({ removed: name, volumes, storage, copies: removal.copies })}\n`,
      );
      continue;
    }
    session.print(`removed ${name}\n${formatStrandedData(removal)}`);
    if (removal.heldKey) session.note(formatKeyHolderNotice(name));
    const unlisted = copies.filter((copy) => copy.node === name).map((copy) => copy.name);
    if (unlisted.length > 0) {
      session.note(
        `notice: ${name} still holds data of ${unlisted.join(", ")}, which the cluster no longer lists. Uninstalling with --purge there deletes it.\n`,
      );
    }
  }
  const status = await session.client
    .call("status", { signal: session.signal })
    .catch(() => undefined);
  if (status?.nodes.total === 2) session.note(twoNodeNotice);
}

async function listClusterVolumes({ client, signal }: Session): Promise<readonly VolumeView[]> {
  const list = await client.call("listVolumes", { signal }).catch(() => undefined);
  return list?.volumes.filter(({ isOwn }) => isOwn) ?? [];
}
