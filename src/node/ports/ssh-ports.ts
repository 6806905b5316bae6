// Finds the ports on which the host's SSH server listens, or is configured to.

import { runTool } from "../../lib/io/run-tool.ts";
import { formatPortClaim, isLoopback } from "../../model/spec/index.ts";
import { defaultSshPort } from "../../model/state/admission/reserved-ports.ts";
import { maxSshPorts } from "../../model/state/observations.ts";
import { type HostPort, toHostPort } from "./port-history.ts";

export async function findSshListeners(): Promise<readonly HostPort[]> {
  // Each tool may be missing, or need root.
  const run = (tool: string, ...args: string[]) => runTool(tool, args).catch(() => "");
  const [sockets, settings, units] = await Promise.all([
    run("ss", "--no-header", "--listening", "--tcp", "--numeric", "--processes"),
    run("sshd", "-T"),
    run("systemctl", "list-sockets", "--no-legend", "--full"),
  ]);
  return parseSshListeners({ sockets, settings, units });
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
