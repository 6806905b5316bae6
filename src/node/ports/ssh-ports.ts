// Finds the ports on which the host's SSH server listens, or is configured to.

import { runTool } from "../../lib/io/run-tool.ts";
import { formatPortClaim, isLoopback } from "../../model/spec/index.ts";
import { defaultSshPort } from "../../model/state/admission/reserved-ports.ts";
import { maxSshPorts } from "../../model/state/observations.ts";
import { type HostPort, toHostPort } from "./port-history.ts";

const listeningFlags = ["--no-header", "--listening", "--tcp", "--numeric"];
/** A socket can also pass to another process, as when systemd starts its service. */
const maxReuses = 9;

/** Each tool may be missing, or need root. */
const runOptionalTool = (tool: string, args: readonly string[]) =>
  runTool(tool, args).catch(() => "");

export function findSshListeners(): Promise<readonly HostPort[]> {
  return createSshFinder()();
}

/**
 * Returns a search for repeated use. To name the processes of sockets, `ss` reads every open file of
 * every process on the host, so that is rarely repeated unless the listening sockets have changed.
 */
export function createSshFinder(run = runOptionalTool): () => Promise<readonly HostPort[]> {
  let known: { readonly inodes: string; readonly sockets: string; reuses: number } | undefined;
  async function listSockets(): Promise<string> {
    const listening = await run("ss", [...listeningFlags, "--extended"]);
    const inodes = listening
      .match(/\bino:\d+/g)
      ?.sort()
      .join();
    if (known !== undefined && known.inodes === inodes && known.reuses < maxReuses) {
      known.reuses += 1;
      return known.sockets;
    }
    const sockets = await run("ss", [...listeningFlags, "--processes"]);
    known = inodes === undefined || sockets === "" ? undefined : { inodes, sockets, reuses: 0 };
    return sockets;
  }
  return async () => {
    const [sockets, settings, units] = await Promise.all([
      listSockets(),
      run("sshd", ["-T"]),
      run("systemctl", ["list-sockets", "--no-legend", "--full"]),
    ]);
    return parseSshListeners({ sockets, settings, units });
  };
}

/** Parses the output of the three tools. Omits loopback, where sshd forwards ports for sessions. */
export function parseSshListeners(
  output: Readonly<Record<"sockets" | "settings" | "units", string>>,
): readonly HostPort[] {
  const listeners = [
    ...output.sockets.matchAll(/^(?:\S+ +){3}(\S+):(\d+) .*\("(?:sshd|dropbear)",/gm),
    ...output.settings.matchAll(/^listenaddress (\S+):(\d+)/gm),
    ...output.units.matchAll(/^(\S+):(\d+) +(?:sshd?|dropbear)\.socket/gm),
  ]
    .map(([, host = "", port]) => toHostPort({ protocol: "tcp", host, port: Number(port) }))
    .filter(({ address }) => !isLoopback(address));
  const distinct = new Map(listeners.map((listener) => [formatPortClaim(listener), listener]));
  return [...distinct.values()].sort((a, b) => a.published - b.published);
}

/** Falls back to the default port, since SSH may run where the tools cannot see it. */
export function toSshPorts(listeners: readonly HostPort[]): readonly number[] {
  if (listeners.length === 0) return [defaultSshPort];
  return [...new Set(listeners.map(({ published }) => published))];
}

export function toReportedSshPorts(listeners: readonly HostPort[]): readonly number[] {
  return toSshPorts(listeners)
    .filter((port) => port !== defaultSshPort)
    .slice(0, maxSshPorts);
}
