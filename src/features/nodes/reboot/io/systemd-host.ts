// Reboots the host through systemd, if this process is its installed Skein service.

import { readBootId } from "../../../../lib/io/boot-id.ts";
import { runTool } from "../../../../lib/io/run-tool.ts";
import { isInstalled } from "../../../../lib/io/service-unit.ts";
import type { RebootableHost } from "../reboot-service.ts";

export const systemdHost: RebootableHost = {
  bootId: readBootId,
  findRefusal,
  reboot: async () => void (await runTool("systemctl", ["reboot"])),
};

async function findRefusal(): Promise<string | undefined> {
  if (!(await isInstalledService()))
    return "its daemon does not run as the host's systemd service. Drain the node and reboot it by hand, or run there: sudo skein install";
  if ((await readProperty("skein.service", "UnitFileState")) !== "enabled")
    return "skein.service is not enabled, so the node would not return. Run there: sudo skein install";
  if ((await readProperty("skein-shutdown.service", "ActiveState")) !== "active")
    return "skein-shutdown.service is not active, so the node would not hand over its work. The daemon starts it, so run there: sudo systemctl restart skein";
  return undefined;
}

/**
 * False for a daemon of a test or a demo, even on a host that also has the service. Both IDs must
 * match: children inherit the invocation ID, and a PID can recur in another namespace.
 */
async function isInstalledService(): Promise<boolean> {
  const invocation = process.env["INVOCATION_ID"];
  if (!invocation || !isInstalled()) return false;
  return (
    (await readProperty("skein.service", "InvocationID")) === invocation &&
    (await readProperty("skein.service", "MainPID")) === String(process.pid)
  );
}

async function readProperty(unit: string, name: string): Promise<string> {
  return (await runTool("systemctl", ["show", "--value", `--property=${name}`, unit])).trim();
}
