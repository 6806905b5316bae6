import { runTool } from "../../../lib/io/run-tool.ts";
import { isLoopback } from "../../../model/spec/index.ts";

/**
 * Finds the ports on which SSH listens, or is configured to, so that the firewall keeps them open.
 */
export async function findSshPorts(): Promise<readonly number[]> {
  const run = (tool: string, ...args: string[]) => runTool(tool, args).catch(() => "");
  const [sockets, settings, units] = await Promise.all([
    run("ss", "--no-header", "--listening", "--tcp", "--numeric", "--processes"),
    run("sshd", "-T"),
    run("systemctl", "list-sockets", "--no-legend", "--full"),
  ]);
  return parseSshPorts({ sockets, settings, units });
}

/**
 * Parses the output of the three tools. Falls back to 22, since SSH may run where they cannot see
 * it.
 */
export function parseSshPorts(
  output: Readonly<Record<"sockets" | "settings" | "units", string>>,
): readonly number[] {
  const ports = [
    ...output.sockets.matchAll(/^(?:\S+ +){3}(\S+):(\d+) .*\("(?:sshd|dropbear)",/gm),
    ...output.settings.matchAll(/^listenaddress (\S+):(\d+)/gm),
    ...output.units.matchAll(/^(\S+):(\d+) +(?:sshd?|dropbear)\.socket/gm),
  ]
    .filter(([, address]) => !isLoopback(address?.replace(/[[\]]/g, "")))
    .map(([, , port]) => Number(port));
  return ports.length === 0 ? [22] : [...new Set(ports)].sort((a, b) => a - b);
}
