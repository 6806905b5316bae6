// Implements `skein node rejoin`, which makes this host a new member and keeps its data.

import { existsSync, statSync } from "node:fs";
import { Keepalived } from "../../features/public-address/io/keepalived.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { removeExecDirectory } from "../../lib/io/exec-directory.ts";
import { stopWatchdog } from "../../node/fencing/watchdog-client.ts";
import { findOriginal } from "../../node/identity/duplicate-guard.ts";
import {
  finishRejoin,
  isRejoinPending,
  loadFormerClusterId,
  loadFormerIdentity,
  prepareRejoin,
} from "../../node/identity/rejoin.ts";
import { isRemoved } from "../../node/identity/removal.ts";
import { isMarkedStale } from "../../node/identity/stale-disk/stale-marker.ts";
import { listMemoryPaths, type Paths, resolveNodePaths } from "../../node/paths.ts";
import { type DaemonFlags, readSettings, type Settings } from "../../node/settings.ts";
import { stopProxyAt } from "../../proxy/io/control/proxy-client.ts";
import { isDirectoryInUse } from "../../raft/io/directory-lock.ts";
import { CliError } from "../session/cli-error.ts";
import { confirm, type YesFlag } from "../session/confirm.ts";
import type { Session } from "../session/session.ts";
import { install, type RunningPackage } from "./install.ts";
import { installPaths } from "./paths.ts";
import { RuntimeResources } from "./runtime-resources.ts";
import {
  execProgram,
  fetchLocalStatus,
  findUnit,
  hasSystemd,
  readUnitProperty,
  requireRootAndSystemd,
} from "./system.ts";
import { readSetup } from "./unit.ts";
import { type DaemonVariables, flagsToVariables, mergeInstalledVariables } from "./variables.ts";

export async function rejoin(
  session: Session,
  { yes, ...flags }: DaemonFlags & YesFlag,
  skeinPackage: RunningPackage,
): Promise<void> {
  if (flags.join === undefined) {
    throw new CliError(
      "usage",
      'Name a member to join through, as in --join 10.0.0.1:7946. For a new cluster, use --join "".',
    );
  }
  const installed = await readInstalledVariables(session, flags, skeinPackage);
  const settings = readSettings(flags, installed ?? session.environment);
  const paths = resolveNodePaths(settings.dataDirectory);
  await checkDirectory(session, paths);
  const isStale = isMarkedStale(paths.data);
  if (!isStale && !isRemoved(paths.data)) await confirmLeaving(session, settings, yes);
  // Use the daemon's engine, not the caller's.
  if (installed) process.env["DOCKER_HOST"] = installed["DOCKER_HOST"] ?? "";
  const replace = () => replaceMembership(session, settings, { yes });
  await (installed ? withServiceStopped(replace) : replace());
  const outcome = settings.join.length > 0 ? "has rejoined" : "is the first node of a new cluster";
  session.print(`${settings.name} ${outcome}, with its volumes and pools.\n`);
  if (isStale) {
    session.note(
      "Its volumes are as old as its disk, so services wait instead of starting on them. To choose their data, see: skein status\n",
    );
  }
  if (installed) await install(session, flags, skeinPackage);
  else session.note("Now start its daemon, or install it with: sudo skein install\n");
}

/** The installed service's settings with the given ones, unless the flags name another daemon. */
async function readInstalledVariables(
  { environment }: Session,
  flags: DaemonFlags,
  { options }: RunningPackage,
): Promise<DaemonVariables | undefined> {
  const unit = hasSystemd() ? await findUnit() : undefined;
  if (unit === undefined) return undefined;
  const given = flagsToVariables(options, flags, environment);
  if (given["SKEIN_DATA_DIR"] === undefined) requireRootAndSystemd();
  if (process.getuid?.() !== 0) return undefined;
  const { variables } = readSetup("", options, { ...installPaths, unit });
  return mergeInstalledVariables(variables, given);
}

async function checkDirectory({ signal }: Session, { data, log, apiSocket }: Paths): Promise<void> {
  const wasMember =
    existsSync(log) || isRejoinPending(data) || loadFormerClusterId(data) !== undefined;
  if (!wasMember) {
    throw new CliError(
      "usage",
      `${data} has no data of a node. Name its directory with --data-dir, or join for the first time with \`sudo skein install\`.`,
    );
  }
  // The daemon could not read keys that another user has written.
  const owner = statSync(data).uid;
  if (owner !== process.getuid?.())
    throw new CliError("usage", `${data} belongs to user ${owner}. Run this command as that user.`);
  if ((await fetchLocalStatus(apiSocket, signal)) !== undefined) throw daemonRunningError(data);
}

function daemonRunningError(dataDirectory: string): CliError {
  return new CliError(
    "conflict",
    `The daemon is running with ${dataDirectory}, so this node needs no rejoin. To replace its identity anyway, stop it first: sudo systemctl stop skein`,
  );
}

function confirmLeaving(session: Session, { name }: Settings, yes: boolean | undefined) {
  const effect = `This ends the present membership of ${name} and removes its containers. Its volumes and pools are kept.`;
  return confirm(session, {
    yes,
    preview: `${effect}\n`,
    question: `Give ${name} a new identity?`,
    refusal: `${effect} Without a terminal, add --yes.`,
  });
}

/** systemd keeps restarting a daemon that fails, as with a damaged log. */
async function withServiceStopped(work: () => Promise<void>): Promise<void> {
  const wasActive = ["active", "activating"].includes(await readUnitProperty("ActiveState"));
  await execProgram("systemctl", "stop", "skein");
  try {
    await work();
  } catch (error) {
    if (wasActive) await execProgram("systemctl", "start", "skein");
    throw error;
  }
}

async function replaceMembership(
  session: Session,
  settings: Settings,
  { yes }: YesFlag,
): Promise<void> {
  const paths = resolveNodePaths(settings.dataDirectory);
  if (isDirectoryInUse(paths.log)) throw daemonRunningError(paths.data);
  if (!isRejoinPending(paths.data)) await joinAsNewMember(session, settings, { yes });
  await new Keepalived(paths).stop(session);
  await stopProxyAt(paths.proxySocket);
  await removeFormerTasks(session, settings).catch((error: unknown) => {
    session.signal.throwIfAborted();
    session.note(`warning: the former containers were not removed: ${messageOf(error)}\n`);
  });
  await finishRejoin(paths.data);
}

/** Only the cluster knows whether the join would remove a node, so the question follows its answer. */
async function joinAsNewMember(
  session: Session,
  settings: Settings,
  { yes }: YesFlag,
): Promise<void> {
  const { signal, note } = session;
  const options = { signal, onRetry: (message: string) => note(`${message}\n`) };
  try {
    await prepareRejoin(settings, options);
  } catch (error) {
    if (codeOf(error) !== "removal_unconfirmed") throw error;
    await confirmRemoval(session, settings, { yes });
    await prepareRejoin(settings, { ...options, mayRemoveFormer: true });
  }
}

/** A reverted node and a clone hold the same key, so only the operator can tell them apart. */
function confirmRemoval(session: Session, { name }: Settings, { yes }: YesFlag): Promise<void> {
  const effect = [
    `The cluster still has a node ${name}, which does not respond. This removes it for good, and puts this host in its place.`,
    `If this host is a clone, the real ${name} may only be switched off or cut off, and have newer data. In that case, rejoin with another --name.`,
  ].join("\n");
  return confirm(session, {
    yes,
    preview: `${effect}\n`,
    question: `Replace ${name} with this host?`,
    refusal: `${effect}\nTo replace ${name} without a terminal, add --yes.`,
  });
}

/** The new identity would not recognize these containers. Their volumes are kept. */
async function removeFormerTasks({ signal }: Session, settings: Settings): Promise<void> {
  const paths = resolveNodePaths(settings.dataDirectory);
  const identity = await loadFormerIdentity(paths.data);
  if (identity === undefined) return;
  // On the original's host, the containers with this node's id are the original's.
  if ((await findOriginal(paths.data, { identity, signal })) === "this_host") return;
  const member = { nodeId: identity.nodeId, clusterId: loadFormerClusterId(paths.data) ?? "" };
  await new RuntimeResources(settings, member, signal).removeContainers();
  await stopWatchdog(paths, { signal });
  for (const path of listMemoryPaths(identity.nodeId)) await removeExecDirectory(path);
}
