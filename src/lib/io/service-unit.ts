import { existsSync } from "node:fs";

export const serviceUnit = "/etc/systemd/system/skein.service";

/** Whether `skein install` has created the systemd unit on this host. */
export function isInstalled(): boolean {
  return existsSync(serviceUnit);
}
