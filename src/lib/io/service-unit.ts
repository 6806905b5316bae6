import { existsSync } from "node:fs";

export const serviceUnit = "/etc/systemd/system/skein.service";

/** Whether `skein install` has set this machine up. */
export function isInstalled(): boolean {
  return existsSync(serviceUnit);
}
