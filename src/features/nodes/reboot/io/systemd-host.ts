// Reboots the host through systemd, if this process is its installed Skein service.

import type { Abortable } from "../../../../lib/index.ts";
import { readBootId } from "../../../../lib/io/boot-id.ts";
import { runTool } from "../../../../lib/io/run-tool.ts";
import { readProperty } from "../../../../lib/io/systemd-state.ts";
import { isShutdownUnitActive, isSystemService } from "../../../shutdown/io/shutdown-unit.ts";
import type { RebootableHost } from "../reboot-service.ts";

export const systemdHost: RebootableHost = {
  bootId: readBootId,
  findRefusal,
  reboot: async () => void (await runTool("systemctl", ["reboot"])),
};

async function findRefusal(options: Abortable): Promise<string | undefined> {
  // The daemon of a test or a demo must never reboot the host that it runs on.
  if (!(await isSystemService(options)))
    return "its daemon does not run as the host's systemd service. Drain the node and reboot it by hand, or run there: sudo skein install";
  if ((await readProperty(["UnitFileState", "skein.service"], options)) !== "enabled")
    return "skein.service is not enabled, so the node would not return. Run there: sudo skein install";
  if (!(await isShutdownUnitActive(options)))
    return "skein-shutdown.service is not active, so the node would not hand over its work. The daemon starts it, so run there: sudo systemctl restart skein";
  return undefined;
}
