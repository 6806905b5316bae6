import { existsSync, readdirSync } from "node:fs";
import { readlink, rm, rmdir } from "node:fs/promises";
import { join, resolve } from "node:path";
import { createApiClient } from "../../api/client/io/create-client.ts";
import { socketTransport } from "../../api/client/io/http-transport.ts";
import { messageOf } from "../../lib/index.ts";
import { systemClock as clock } from "../../lib/io/system.ts";
import { isRemoved, markRemoved } from "../../node/identity/removal.ts";
import { pathsOf, sharedMemoryOf, systemDataDirectory } from "../../node/paths.ts";
import { readSettings, type Settings } from "../../node/settings.ts";
import { stopProxyAt } from "../../proxy/io/control/proxy-client.ts";
import { dropClusterKey } from "../../transport/io/pki/cluster-key.ts";
import { loadCredentials } from "../../transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../transport/io/pki/identity.ts";
import { twoMachines } from "../output/two-machines.ts";
import { CliError } from "../session/cli-error.ts";
import { confirm, type YesFlag } from "../session/confirm.ts";
import type { Session } from "../session/session.ts";
import { clearNetwork } from "./clear-network.ts";
import { removingGroup } from "./group.ts";
import { Holdings, type Member } from "./holdings.ts";
import { clearingHomes, clearingNpx } from "./homes.ts";
import type { Package } from "./install.ts";
import { forceHint, leaveCluster, stillListed } from "./leave.ts";
import { places } from "./places.ts";
import { listOf, removeWithFolder, type Step, takeSteps } from "./steps.ts";
import {
  findUnit,
  refuseLooseDaemon,
  requireRootAndSystemd,
  run,
  statusAt,
  succeeds,
} from "./system.ts";
import { readSetup } from "./unit.ts";
import type { Variables } from "./variables.ts";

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
  { options }: Package,
): Promise<void> {
  requireRootAndSystemd();
  const unit = await findUnit();
  const { variables } = readSetup("", options, { ...places, ...(unit && { unit }) });
  // Use the daemon's engine, not the caller's.
  process.env["DOCKER_HOST"] = variables["DOCKER_HOST"] ?? "";
  const settings = settingsOf(variables, flags, unit !== undefined);
  const paths = pathsOf(settings.dataDirectory);
  for (const { apiSocket } of [paths, pathsOf(systemDataDirectory)])
    await refuseLooseDaemon(apiSocket, session.signal);
  const member = await memberIn(paths.data);
  const { holdings, volumes = [] } = member
    ? await survey(session, new Holdings(settings, member, session.signal), flags)
    : {};
  const steps: Step[] = [];
  if (unit !== undefined) {
    if (member) steps.push(...(await leaving(session, settings, flags.force === true)));
    steps.push({
      says: "stop the daemon",
      take: () => run("systemctl", "disable", "--now", "skein"),
    });
  } else if (member && !isRemoved(paths.data)) {
    // Use the id: the name was a flag of the removed daemon.
    session.note(
      `No daemon is running, so the cluster cannot be notified.\n${stillListed(member.nodeId)}`,
    );
  }
  if (member) steps.push(...clearing(settings, member, holdings));
  if (flags.purge) steps.push(...purging(paths.data, holdings, volumes));
  steps.push(...(await clearingHomes(settings)), ...(await removingGroup(settings)));
  steps.push(...(await removingService()));
  if (flags.purge && member === undefined) {
    const what = `${paths.data} has no node data, so Skein's volumes and images cannot be identified. If the data is elsewhere, name it with --data-dir.`;
    if (steps.length === 0) throw new CliError("usage", `Nothing was deleted. ${what}`);
    session.note(`warning: ${what}\n`);
  }
  if (steps.length === 0) return session.print("Skein is not installed: nothing to remove.\n");
  // Added after the check above, because running through npx always leaves such a copy.
  steps.push(...(await clearingNpx()));
  if (flags.dryRun) return session.print(`It would:\n${listOf(steps)}`);
  await confirm(session, {
    yes: flags.yes,
    would: `It would:\n${listOf(steps)}`,
    question: `Remove Skein from ${settings.name}, and ${flags.purge ? "DELETE" : "keep"} its data?`,
    ...(flags.purge && { word: settings.name }),
    refusal: `This stops everything that Skein runs on ${settings.name}. Without a terminal, add --yes.`,
  });
  await takeSteps(session, steps);
  session.print(`Skein is removed from ${settings.name}.\n`);
  if (existsSync(paths.data) && readdirSync(paths.data).length > 0)
    session.print(`Kept: ${paths.data}\n`);
  if (unit !== undefined && existsSync(unit)) session.print(`Kept: ${unit}, disabled\n`);
  if (flags.purge) return;
  session.print(volumes.map((name) => `Kept: volume ${name}\n`).join(""));
  if (holdings !== undefined) session.print("Kept: the images of its services\n");
  if (isRemoved(paths.data))
    session.print(`Before this host joins a cluster again, move ${paths.data} away.\n`);
  if (member && paths.data !== systemDataDirectory)
    session.print(`A later --purge finds its volumes and images by --data-dir ${paths.data}\n`);
}

/** The settings are removed with the service. After that, only `--data-dir` locates the data. */
export function settingsOf(
  variables: Variables,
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

async function memberIn(dataDirectory: string): Promise<Member | undefined> {
  const clusterId = loadCredentials(dataDirectory)?.clusterId;
  if (clusterId === undefined) return undefined;
  return { clusterId, nodeId: (await loadOrCreateIdentity(dataDirectory)).nodeId };
}

/** Lists the node's volumes. With force, tolerates an unreachable engine. */
async function survey(
  { note }: Session,
  holdings: Holdings,
  { force }: UninstallFlags,
): Promise<{ readonly holdings?: Holdings; readonly volumes?: readonly string[] }> {
  try {
    return { holdings, volumes: await holdings.volumes() };
  } catch (error) {
    if (!force) throw new CliError("unreachable", `${messageOf(error)}\n${forceHint}`);
    note(`${messageOf(error)}\nIts containers, volumes and images are kept.\n`);
    return {};
  }
}

/** Plans leaving the cluster. The last node stays a member, since its data is the cluster. */
async function leaving(
  session: Session,
  settings: Settings,
  isForced: boolean,
): Promise<readonly Step[]> {
  const { data, apiSocket } = pathsOf(settings.dataDirectory);
  if (isRemoved(data)) return [];
  const status = await statusAt(apiSocket, session.signal);
  if (status === undefined) {
    const what = "The daemon is not responding, so this node cannot leave its cluster.";
    if (!isForced) {
      throw new CliError(
        "unreachable",
        `${what} Start it: sudo systemctl start skein\n${forceHint}`,
      );
    }
    session.note(`${what}\n${stillListed(settings.name)}`);
    return [];
  }
  if (status.nodes.total === 1) return [];
  if (status.nodes.total === 3) session.note(twoMachines);
  const { name } = status.node;
  const client = createApiClient(socketTransport(apiSocket));
  const take = async () => {
    const how = { client, name, isForced, isRemoved: () => isRemoved(data), clock };
    if (!(await leaveCluster(session, how))) return;
    // The daemon may be stopped before it does this itself.
    markRemoved(data, "its uninstall");
    dropClusterKey(data);
  };
  return [
    {
      says: `move the tasks of ${name} elsewhere, and leave cluster ${status.clusterName ?? status.clusterId}`,
      take,
    },
  ];
}

function clearing(
  { dataDirectory }: Settings,
  { nodeId }: Member,
  holdings: Holdings | undefined,
): readonly Step[] {
  const paths = pathsOf(dataDirectory);
  const removeWays = async () => {
    await stopProxyAt(paths.proxySocket).catch(() => undefined);
    // Also kill a hung proxy, or one that an upgrade retired.
    await succeeds("systemctl", "kill", "--signal=KILL", "skein");
    await rm(sharedMemoryOf(nodeId), { recursive: true, force: true });
    await clearNetwork(paths);
  };
  return [
    ...(holdings
      ? [{ says: "stop and remove its containers", take: () => holdings.removeContainers() }]
      : []),
    { says: "stop the proxy, and remove its route and firewall rules", take: removeWays },
  ];
}

function purging(
  data: string,
  holdings: Holdings | undefined,
  volumes: readonly string[],
): readonly Step[] {
  const steps: Step[] = [];
  if (holdings !== undefined) {
    const list = volumes.map((name) => `\n  DELETE the volume ${name}`).join("");
    steps.push({
      says: `DELETE the images that Skein added${list}`,
      take: () => holdings.removeData(volumes),
    });
  }
  // A custom directory may also contain files that are not the daemon's.
  if (data !== systemDataDirectory || !existsSync(data)) return steps;
  const take = async () => {
    for (const name of readdirSync(data)) await rm(join(data, name), { recursive: true });
    // It may be a mount point.
    await rmdir(data).catch(() => undefined);
  };
  return [...steps, { says: `DELETE ${data}: services, secrets, certificates and keys`, take }];
}

async function removingService(): Promise<readonly Step[]> {
  const steps: Step[] = [];
  if (existsSync(places.unit)) {
    const take = async () => {
      for (const path of [places.dropIns, places.unit])
        await rm(path, { recursive: true, force: true });
      await run("systemctl", "daemon-reload");
      await succeeds("systemctl", "reset-failed", "skein");
    };
    steps.push({ says: `remove ${places.unit}`, take });
  }
  if (existsSync(places.settings)) {
    steps.push({
      says: `remove ${places.settings}`,
      take: () => removeWithFolder(places.settings),
    });
  }
  const isLinked = (await readlink(places.command).catch(() => "")).startsWith(`${places.copies}/`);
  const paths = [places.run, places.cache, ...(isLinked ? [places.command] : []), places.copies];
  for (const path of paths.filter((each) => existsSync(each))) {
    steps.push({ says: `remove ${path}`, take: () => rm(path, { recursive: true, force: true }) });
  }
  return steps;
}
