import { existsSync, readdirSync } from "node:fs";
import { readlink, rm, rmdir } from "node:fs/promises";
import { join, resolve } from "node:path";
import { createApiClient } from "../../api/client/io/create-client.ts";
import { socketTransport } from "../../api/client/io/http-transport.ts";
import { firewallTableName } from "../../features/firewall/firewall-rules.ts";
import { Keepalived } from "../../features/public-address/io/keepalived.ts";
import { TaskDirectories } from "../../features/volumes/io/pods/task-directories.ts";
import { messageOf } from "../../lib/index.ts";
import { removeExecDirectory } from "../../lib/io/exec-directory.ts";
import { needrestartExceptionPath } from "../../lib/io/needrestart.ts";
import { systemDataDirectory } from "../../lib/io/service-unit.ts";
import { systemClock as clock } from "../../lib/io/system.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";
import { isInRange, parseCidr } from "../../model/state/index.ts";
import { isRemoved, markRemoved } from "../../node/identity/removal.ts";
import { isMarkedStale } from "../../node/identity/stale-disk/stale-marker.ts";
import type { Paths } from "../../node/paths.ts";
import { listMemoryPaths, podScratchPath, resolveNodePaths } from "../../node/paths.ts";
import { readSettings, type Settings } from "../../node/settings.ts";
import { formatTableRemoval } from "../../proxy/discovery/index.ts";
import { unrouteClientSources, unrouteRange } from "../../proxy/discovery/io/local-range.ts";
import {
  listResolversWithRules,
  removeOtherBackendRules,
} from "../../proxy/discovery/io/netfilter/choose-backend.ts";
import { permitInput } from "../../proxy/discovery/io/netfilter/input-permit.ts";
import { nft } from "../../proxy/discovery/io/netfilter/nftables.ts";
import { readStoredResolver } from "../../proxy/discovery/io/resolver-lock.ts";
import { stopProxyAt } from "../../proxy/io/control/proxy-client.ts";
import { dropClusterKey } from "../../transport/io/pki/cluster-key.ts";
import { loadCredentials } from "../../transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../transport/io/pki/identity.ts";
import { twoNodeNotice } from "../output/two-node-notice.ts";
import { CliError } from "../session/cli-error.ts";
import { confirm, type YesFlag } from "../session/confirm.ts";
import type { Session } from "../session/session.ts";
import type { RunningPackage } from "./install.ts";
import { forceHint, formatRemovalHint, leaveCluster } from "./leave-cluster.ts";
import { planGroupRemoval } from "./operator-group.ts";
import { installPaths } from "./paths.ts";
import { planPoolCleanup } from "./pool-cleanup.ts";
import { type MemberIds, RuntimeResources } from "./runtime-resources.ts";
import {
  applySteps,
  formatSteps,
  type InstallStep,
  planRemoval,
  removeWithFolder,
} from "./steps.ts";
import { planSudoLinkRemoval } from "./sudo-path.ts";
import {
  execProgram,
  fetchLocalStatus,
  findUnit,
  rejectUnmanagedDaemon,
  requireRootAndSystemd,
  succeeds,
} from "./system.ts";
import { readSetup } from "./unit.ts";
import { planNpxCacheRemoval, planUserCacheRemoval } from "./user-caches.ts";
import type { DaemonVariables } from "./variables.ts";

export type UninstallFlags = YesFlag & {
  readonly purge?: boolean;
  readonly dataDir?: string;
  readonly force?: boolean;
  readonly dryRun?: boolean;
};

/**
 * `skein uninstall`: leaves the cluster and removes Skein from the host. The program is removed
 * last, so that the command can be repeated after a failure.
 */
export async function uninstall(
  session: Session,
  flags: UninstallFlags,
  { options }: RunningPackage,
): Promise<void> {
  requireRootAndSystemd();
  const unit = await findUnit();
  const { variables } = readSetup("", options, { ...installPaths, ...(unit && { unit }) });
  // Use the daemon's engine, not the caller's.
  process.env["DOCKER_HOST"] = variables["DOCKER_HOST"] ?? "";
  const settings = resolveUninstallSettings(variables, flags, unit !== undefined);
  const paths = resolveNodePaths(settings.dataDirectory);
  for (const { apiSocket } of [paths, resolveNodePaths(systemDataDirectory)])
    await rejectUnmanagedDaemon(apiSocket, session.signal);
  const member = await loadMember(paths.data);
  const { resources, volumes = [] } = member
    ? await inspectResources(session, new RuntimeResources(settings, member, session.signal), flags)
    : {};
  const steps: InstallStep[] = [];
  if (unit !== undefined) {
    if (member) steps.push(...(await planLeave(session, settings, flags.force === true)));
    steps.push({
      description: "stop the daemon",
      apply: () => execProgram("systemctl", "disable", "--now", "skein"),
    });
  } else if (member && !isRemoved(paths.data)) {
    // Use the id: the name was a flag of the removed daemon.
    session.note(
      `No daemon is running, so the cluster cannot be notified.\n${formatRemovalHint(member.nodeId)}`,
    );
  }
  if (member) steps.push(...planCleanup(session, settings, member, resources));
  if (resources || flags.purge) steps.push(...planPodCleanup(session, paths.data));
  const pools = await planPoolCleanup(session, settings, flags);
  steps.push(...pools.steps);
  if (flags.purge) steps.push(...planPurge(paths.data, resources, volumes));
  steps.push(...(await planUserCacheRemoval(settings)), ...(await planGroupRemoval(settings)));
  steps.push(...(await planServiceRemoval()));
  if (flags.purge && member === undefined) {
    const message = `${paths.data} has no node data, so Skein's volumes and images cannot be identified. If the data is elsewhere, name it with --data-dir.`;
    if (steps.length === 0) throw new CliError("usage", `Nothing was deleted. ${message}`);
    session.note(`warning: ${message}\n`);
  }
  if (steps.length === 0) return session.print("Skein is not installed: nothing to remove.\n");
  // Added after the check above, because running through npx always leaves such a copy.
  steps.push(...(await planNpxCacheRemoval()));
  if (flags.dryRun) return session.print(`It would:\n${formatSteps(steps)}`);
  await confirm(session, {
    yes: flags.yes,
    preview: `It would:\n${formatSteps(steps)}`,
    question: `Remove Skein from ${settings.name}, and ${flags.purge ? "DELETE" : "keep"} its data?`,
    ...(flags.purge && { word: settings.name }),
    refusal: `This stops everything that Skein runs on ${settings.name}. Without a terminal, add --yes.`,
  });
  await applySteps(session, steps);
  session.print(`Skein is removed from ${settings.name}.\n`);
  if (existsSync(paths.data) && readdirSync(paths.data).length > 0)
    session.print(`Kept: ${paths.data}\n`);
  if (unit !== undefined && existsSync(unit)) session.print(`Kept: ${unit}, disabled\n`);
  if (flags.purge) return;
  session.print(volumes.map((name) => `Kept: volume ${name}\n`).join(""));
  session.print(pools.paths.map((path) => `Kept: pool ${path}\n`).join(""));
  if (resources !== undefined) session.print("Kept: the images of its services\n");
  if (isRemoved(paths.data))
    session.print(`To join a cluster again with this data: ${rejoinCommand}\n`);
  if (member && paths.data !== systemDataDirectory)
    session.print(`A later --purge finds its volumes and images by --data-dir ${paths.data}\n`);
}

/** The settings are removed with the service. After that, only `--data-dir` locates the data. */
export function resolveUninstallSettings(
  variables: DaemonVariables,
  { dataDir }: Pick<UninstallFlags, "dataDir">,
  hasUnit: boolean,
): Settings {
  const stored = readSettings({}, { SKEIN_DATA_DIR: systemDataDirectory, ...variables });
  if (dataDir === undefined) return stored;
  const dataDirectory = resolve(dataDir);
  if (hasUnit && dataDirectory !== resolve(stored.dataDirectory)) {
    throw new CliError(
      "conflict",
      `--data-dir: the service has its data in ${stored.dataDirectory}. Leave the flag out.`,
    );
  }
  return { ...stored, dataDirectory };
}

async function loadMember(dataDirectory: string): Promise<MemberIds | undefined> {
  const clusterId = loadCredentials(dataDirectory)?.clusterId;
  if (clusterId === undefined) return undefined;
  return { clusterId, nodeId: (await loadOrCreateIdentity(dataDirectory)).nodeId };
}

/** Lists the node's volumes. With force, tolerates an unreachable engine. */
async function inspectResources(
  { note }: Session,
  resources: RuntimeResources,
  { force }: UninstallFlags,
): Promise<{ readonly resources?: RuntimeResources; readonly volumes?: readonly string[] }> {
  try {
    return { resources, volumes: await resources.volumes() };
  } catch (error) {
    if (!force) throw new CliError("unreachable", `${messageOf(error)}\n${forceHint}`);
    note(`${messageOf(error)}\nIts containers, volumes and images are kept.\n`);
    return {};
  }
}

/** Plans leaving the cluster. The last node stays a member, since its data is the cluster. */
async function planLeave(
  session: Session,
  settings: Settings,
  isForced: boolean,
): Promise<readonly InstallStep[]> {
  const { data, apiSocket } = resolveNodePaths(settings.dataDirectory);
  if (isRemoved(data)) return [];
  if (isMarkedStale(data)) {
    session.note(
      `This node stands back, so it cannot leave its cluster. Unless this host is a clone, the node must be removed there.\n${formatRemovalHint(settings.name)}`,
    );
    return [];
  }
  const status = await fetchLocalStatus(apiSocket, session.signal);
  if (status === undefined) {
    const message = "The daemon is not responding, so this node cannot leave its cluster.";
    if (!isForced) {
      throw new CliError(
        "unreachable",
        `${message} Start it: sudo systemctl start skein\n${forceHint}`,
      );
    }
    session.note(`${message}\n${formatRemovalHint(settings.name)}`);
    return [];
  }
  const client = createApiClient(socketTransport(apiSocket));
  if (status.nodes.total === 1) {
    // Only the daemon knows the order of the tasks, and their grace periods.
    const apply = async () => {
      await client.call("prepareShutdown", { body: { action: "prepare" }, signal: session.signal });
    };
    return [{ description: "stop the tasks", apply }];
  }
  if (status.nodes.total === 3) session.note(twoNodeNotice);
  const { name } = status.node;
  const apply = async () => {
    const options = { client, name, isForced, isRemoved: () => isRemoved(data), clock };
    if (!(await leaveCluster(session, options))) return;
    // The daemon may be stopped before it does this itself.
    markRemoved(data, "its uninstall");
    dropClusterKey(data);
  };
  return [
    {
      description: `move the tasks of ${name} elsewhere, and leave cluster ${status.clusterName ?? status.clusterId}`,
      apply,
    },
  ];
}

function planCleanup(
  { signal }: Session,
  { dataDirectory }: Settings,
  { nodeId }: MemberIds,
  resources: RuntimeResources | undefined,
): readonly InstallStep[] {
  const paths = resolveNodePaths(dataDirectory);
  const removeNetworking = async () => {
    await new Keepalived(paths).stop({ signal });
    await stopProxyAt(paths.proxySocket).catch(() => undefined);
    // Also kill a hung proxy, or one that an upgrade retired.
    await succeeds("systemctl", "kill", "--signal=KILL", "skein");
    for (const path of listMemoryPaths(nodeId)) await removeExecDirectory(path);
    await clearNetwork(paths);
  };
  return [
    ...(resources
      ? [
          {
            description: "stop and remove its containers",
            apply: () => resources.removeContainers(),
          },
        ]
      : []),
    {
      description: "stop the proxy, and remove its route and firewall rules",
      apply: removeNetworking,
    },
  ];
}

/** Precedes a purge, which would otherwise descend into whatever a pod has left mounted. */
function planPodCleanup({ signal }: Session, data: string): readonly InstallStep[] {
  const directories = new TaskDirectories(data);
  if (!existsSync(podScratchPath(data))) return [];
  const description = "unmount the volumes of its pods, and remove their emptyDirs";
  return [{ description, apply: () => directories.removeAll({ signal }) }];
}

function planPurge(
  data: string,
  resources: RuntimeResources | undefined,
  volumes: readonly string[],
): readonly InstallStep[] {
  const steps: InstallStep[] = [];
  if (resources !== undefined) {
    const list = volumes.map((name) => `\n  DELETE the volume ${name}`).join("");
    steps.push({
      description: `DELETE the images that Skein added${list}`,
      apply: () => resources.removeData(volumes),
    });
  }
  // A custom directory may also contain files that are not the daemon's.
  if (data !== systemDataDirectory || !existsSync(data)) return steps;
  const apply = async () => {
    for (const name of readdirSync(data)) await rm(join(data, name), { recursive: true });
    // It may be a mount point.
    await rmdir(data).catch(() => undefined);
  };
  return [
    ...steps,
    { description: `DELETE ${data}: services, secrets, logs, certificates and keys`, apply },
  ];
}

async function planServiceRemoval(): Promise<readonly InstallStep[]> {
  const steps: InstallStep[] = [];
  if (existsSync(installPaths.unit)) {
    const apply = async () => {
      for (const path of [installPaths.dropIns, installPaths.unit])
        await rm(path, { recursive: true, force: true });
      await execProgram("systemctl", "daemon-reload");
      await succeeds("systemctl", "reset-failed", "skein");
    };
    steps.push({ description: `remove ${installPaths.unit}`, apply });
  }
  if (existsSync(installPaths.settings)) {
    steps.push({
      description: `remove ${installPaths.settings}`,
      apply: () => removeWithFolder(installPaths.settings),
    });
  }
  steps.push(...(await planSudoLinkRemoval()));
  const isLinked = (await readlink(installPaths.command).catch(() => "")).startsWith(
    `${installPaths.copies}/`,
  );
  const paths = [
    needrestartExceptionPath,
    installPaths.run,
    installPaths.cache,
    ...(isLinked ? [installPaths.command] : []),
    installPaths.copies,
  ];
  return [...steps, ...paths.filter((each) => existsSync(each)).map(planRemoval)];
}

/** Removes the firewall rules and the route that outlive this daemon and its proxy. */
async function clearNetwork(paths: Paths): Promise<void> {
  // The table may be left over from a former data directory.
  const hasTable = await succeeds("nft", "list", "table", ...firewallTableName.split(" "));
  if (hasTable || existsSync(paths.firewall)) await nft(formatTableRemoval(firewallTableName));
  const resolver = await readStoredResolver(paths.resolver);
  if (resolver === undefined) return;
  await removeOtherBackendRules("off", resolver);
  const routes = await execProgram(
    "ip",
    "-4",
    "route",
    "show",
    "table",
    "local",
    "dev",
    "lo",
    "proto",
    "boot",
  );
  const range = routes.match(/[\d.]+\/\d+/g)?.find((each) => isInRange(parseCidr(each), resolver));
  if (range === undefined) return;
  const others = await listResolversWithRules(resolver);
  if (others.length === 0) await unrouteClientSources();
  if (others.some((other) => isInRange(parseCidr(range), other))) return;
  // A host without iptables has no such rule.
  await permitInput(range, []).catch(() => undefined);
  await unrouteRange(range);
}
