// Implements `skein install`, which sets up the daemon as a systemd service.

import { existsSync, readFileSync } from "node:fs";
import { readlink, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Option } from "commander";
import { counted, messageOf } from "../../lib/index.ts";
import { systemClock as clock, timeoutSignal } from "../../lib/io/system.ts";
import { formatSeconds } from "../../lib/units.ts";
import { joinToken, refuseOtherCluster } from "../../node/identity/enter-cluster.ts";
import { refuseRemoved } from "../../node/identity/removal.ts";
import { type Paths, pathsOf, systemDataDirectory } from "../../node/paths.ts";
import { type DaemonFlags, readSettings, type Settings } from "../../node/settings.ts";
import { ControlConnection } from "../../proxy/io/control/control-connection.ts";
import { stopProxyAt } from "../../proxy/io/control/proxy-client.ts";
import { decodeToken } from "../../transport/index.ts";
import { loadCredentials } from "../../transport/io/pki/credentials.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { refuseDowngrade } from "./downgrade.ts";
import { addingGroup, defaultGroup, groupTaken } from "./group.ts";
import { places } from "./places.ts";
import { copying, copyOf, isLedByCommand, removeUnusedCopies } from "./program-copy.ts";
import { listOf, type Step, takeSteps, writing } from "./steps.ts";
import {
  findUnit,
  refuseLooseDaemon,
  requireRootAndSystemd,
  run,
  statusAt,
  succeeds,
  unitProperty,
} from "./system.ts";
import { readSetup, unitText } from "./unit.ts";
import { readVariables, type Variables, variablesOf, variablesText } from "./variables.ts";

const startTimeoutMs = 180_000;
const routesTimeoutMs = 15_000;
const lookMs = 200;

/** The running package and the flags of its daemon. */
export type Package = { readonly root: string; readonly options: readonly Option[] };

type InstallFlags = DaemonFlags & { readonly dryRun?: boolean; readonly allowDowngrade?: boolean };

/** Applies only the missing steps, so it is idempotent. Rolls them back on failure. */
export async function install(
  session: Session,
  { dryRun, allowDowngrade, ...flags }: InstallFlags,
  { root, options }: Package,
): Promise<void> {
  const { environment, signal } = session;
  requireRootAndSystemd();
  process.umask(0o022);
  const shipped = readFileSync(join(root, "deploy/skein.service"), "utf8");
  const unit = await findUnit();
  const setup = readSetup(shipped, options, { ...places, ...(unit && { unit }) });
  const isFirst = !existsSync(places.settings);
  const wanted = {
    ...(isFirst && {
      SKEIN_OPERATOR: environment["SUDO_USER"] ?? "root",
      SKEIN_OPERATOR_GROUP: (await defaultGroup()) ?? "",
    }),
    ...setup.variables,
    SKEIN_TOKEN_FILE: "",
    ...variablesOf(options, flags, environment),
  };
  const variables = readVariables(variablesText(wanted));
  const settings = readSettings(flags.token === undefined ? {} : { token: flags.token }, variables);
  const paths = pathsOf(settings.dataDirectory);
  await refuseUnfit(settings, variables);
  if (unit !== undefined) refuseOtherData(setup.variables, paths);
  await refuseLooseDaemon(paths.apiSocket, signal);
  const kept = {
    SKEIN_TOKEN: "",
    SKEIN_TOKEN_FILE: settings.join.length > 0 ? places.joinToken : "",
  };
  const isLed = await isLedByCommand(environment);
  if (!isLed && !allowDowngrade) refuseDowngrade(root, paths.data, places.command);
  const program = isLed ? await readlink(places.command) : copyOf(root).program;
  const changes = [
    ...(isLed ? [] : await copying(root, process.execPath)),
    ...(await addingGroup(settings)),
    ...writing(places.settings, variablesText({ ...variables, ...kept }), 0o600),
    ...[...setup.dropIns].flatMap(([path, text]) => writing(path, text, 0o644)),
    ...writing(places.unit, unitText(shipped, paths.data, program), 0o644),
    ...handingToken(settings, variables["SKEIN_JOIN"] === setup.variables["SKEIN_JOIN"]),
  ];
  const wasRunning = (await unitProperty("MainPID")) !== "0";
  const isStartDue = changes.length > 0 || !wasRunning;
  const steps = [
    ...changes,
    ...(await enabling()),
    ...(isStartDue ? [starting(paths, signal)] : []),
  ];
  if (steps.length === 0) session.print("Already installed: nothing to change.\n");
  else if (dryRun) session.print(`It would:\n${listOf(steps)}`);
  if (isFirst && settings.operatorGroup === undefined && flags.operatorGroup === undefined)
    session.note(groupTaken);
  if (dryRun) return;
  const isJoining = settings.join.length > 0 && loadCredentials(paths.data) === undefined;
  try {
    await takeSteps(session, steps);
  } catch (error) {
    await run("systemctl", "daemon-reload");
    if (wasRunning) await run("systemctl", "start", "skein");
    session.note(
      `These steps were rolled back${wasRunning ? ", and the previous daemon was restarted" : ""}.\n`,
    );
    if (isJoining && loadCredentials(paths.data) !== undefined) {
      session.note(
        `However, ${settings.name} has already joined: run the same command to continue. To remove it instead, run on another node: \`skein node rm --force ${settings.name}\`\n`,
      );
    }
    throw error;
  } finally {
    await rm(places.joinToken, { force: true });
  }
  await removeUnusedCopies();
  if (isStartDue && settings.join.length > 0) await untilRouting(paths, signal);
  await tellOutcome(session, settings);
}

async function refuseUnfit(settings: Settings, variables: Variables): Promise<void> {
  const { runtime, operator, dataDirectory } = settings;
  refuseRemoved(dataDirectory);
  if (operator !== undefined && !(await succeeds("getent", "passwd", operator))) {
    throw new CliError(
      "usage",
      `--operator: this host has no user "${operator}". Name an existing user, or root`,
    );
  }
  if (runtime === "process") return;
  const host = variables["DOCKER_HOST"] ?? "unix:///var/run/docker.sock";
  if (await succeeds("docker", "--host", host, "version")) return;
  const remedy = (await succeeds("docker", "--version"))
    ? `Docker is not responding at ${host}. Start it: sudo systemctl enable --now docker`
    : "Docker is not installed. On Debian and Ubuntu: sudo apt-get install docker.io";
  throw new CliError("usage", `${remedy}\nTo run plain processes instead, add --runtime process`);
}

/** With an empty directory, the daemon would start a second cluster next to its own containers. */
function refuseOtherData(before: Variables, { data }: Paths): void {
  const former = before["SKEIN_DATA_DIR"] ?? systemDataDirectory;
  if (loadCredentials(former) === undefined) return;
  if (loadCredentials(data) !== undefined) return;
  throw new CliError(
    "conflict",
    `--data-dir: this node's data is in ${former}, and ${data} has none. Uninstall first, or leave the flag out.`,
  );
}

function handingToken(settings: Settings, isJoinKept: boolean): readonly Step[] {
  if (settings.join.length === 0) return [];
  const member = loadCredentials(settings.dataDirectory);
  if (member !== undefined) {
    refuseOtherCluster(settings, member);
    return [];
  }
  const seeds = settings.join.join(",");
  const kept = `This host is configured to join ${seeds}. For a new cluster instead, add --join ""\n`;
  const token = joinToken(settings, isJoinKept ? kept : "");
  decodeToken(token);
  return writing(places.joinToken, token, 0o600);
}

async function enabling(): Promise<readonly Step[]> {
  if (await succeeds("systemctl", "is-enabled", "skein")) return [];
  const take = () => run("systemctl", "enable", "skein");
  return [{ says: "enable it at boot", take, undo: () => run("systemctl", "disable", "skein") }];
}

function starting(paths: Paths, signal: AbortSignal): Step {
  const isNew = loadCredentials(paths.data) === undefined;
  return {
    says: `${isNew ? "start the daemon" : "restart the daemon"}, and wait until it responds`,
    take: async () => {
      await run("systemctl", "daemon-reload");
      await run("systemctl", "restart", "skein");
      await untilAnswering(paths, signal);
    },
    undo: async () => {
      await run("systemctl", "stop", "skein");
      await succeeds("systemctl", "reset-failed", "skein");
      if (!isNew) return;
      await stopProxyAt(paths.proxySocket);
      for (const path of [places.run, places.cache])
        await rm(path, { recursive: true, force: true });
    },
  };
}

async function untilAnswering({ apiSocket }: Paths, signal: AbortSignal): Promise<void> {
  const processId = await unitProperty("ExecMainPID");
  const deadlineMs = clock.monotonic() + startTimeoutMs;
  while (!(await statusAt(apiSocket, signal))?.nodes.total) {
    if ((await unitProperty("MainPID")) !== processId) {
      const words = await lastWordsOf(processId).catch(messageOf);
      throw new CliError("failed", `The daemon failed to start. ${words}`);
    }
    if (clock.monotonic() > deadlineMs) {
      throw new CliError(
        "timed_out",
        `The daemon did not respond within ${formatSeconds(startTimeoutMs)}. ${seeLog}`,
      );
    }
    await clock.sleep(lookMs, { signal });
  }
}

/** Waits for the proxy's first route table, so that published ports work right after a join. */
async function untilRouting({ proxySocket }: Paths, signal: AbortSignal): Promise<void> {
  const hasRoutes = async () => {
    using control = await ControlConnection.open(proxySocket);
    const asking = { signal: timeoutSignal(routesTimeoutMs, signal) };
    return (await control.request({ kind: "hello" }, asking)).tableVersion > 0;
  };
  const deadlineMs = clock.monotonic() + routesTimeoutMs;
  while (!(await hasRoutes().catch(() => false)) && clock.monotonic() < deadlineMs)
    await clock.sleep(lookMs, { signal });
}

const seeLog = "See: sudo journalctl -u skein";

/** Returns the last lines that the process printed outside its JSON log. */
async function lastWordsOf(processId: string): Promise<string> {
  await run("journalctl", "--sync");
  const log = await run("journalctl", "--boot", "--lines=20", "--output=cat", `_PID=${processId}`);
  const lines = log.split("\n").filter((line) => !line.startsWith("{"));
  return lines.join("\n").replace(/^skein: /, "") || seeLog;
}

async function tellOutcome({ print, note, signal }: Session, settings: Settings): Promise<void> {
  const status = await statusAt(pathsOf(settings.dataDirectory).apiSocket, signal);
  if (status === undefined)
    throw new CliError("unreachable", `The daemon is not responding. ${seeLog}`);
  const { version, nodes, warnings } = status;
  const { name, operator = "root", operatorGroup: group } = settings;
  for (const warning of warnings) note(`warning: ${warning}\n`);
  print(
    `Skein ${version} runs on ${name}, in a cluster of ${counted(nodes.total, "node")}, and starts at boot.\n`,
  );
  const users = [
    ...(operator === "root" ? [] : [operator]),
    ...(group ? [`members of the group ${group}`] : []),
  ];
  if (users.length > 0)
    print(`Access without sudo, which is equivalent to root: ${users.join(" and ")}.\n`);
  print("To add a node: skein token create\n");
}
