import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Abortable } from "../../../lib/index.ts";
import { writeFileAtomic } from "../../../lib/io/atomic-file.ts";
import {
  lacksNeedrestartException,
  needrestartException,
  needrestartExceptionPath,
} from "../../../lib/io/needrestart.ts";
import { runCommand } from "../../../lib/io/run-command.ts";
import { isInstalled, serviceUnit, updateUnit } from "../../../lib/io/service-unit.ts";

/**
 * `skein upgrade` runs no installer, so the daemon applies its own package's unit template. It also
 * exempts the unit from needrestart, which may have been installed after Skein.
 */
export async function updateServiceUnit(packageRoot: string, options: Abortable): Promise<void> {
  if (!isInstalled()) return;
  if (lacksNeedrestartException())
    await writeFileAtomic(needrestartExceptionPath, needrestartException, { mode: 0o644 });
  const template = await readFile(join(packageRoot, "deploy/skein.service"), "utf8");
  const installed = await readFile(serviceUnit, "utf8");
  const updated = updateUnit(installed, template);
  if (updated === installed) return;
  await writeFileAtomic(serviceUnit, updated, { mode: 0o644 });
  await runCommand(["systemctl", "daemon-reload"], options);
}
