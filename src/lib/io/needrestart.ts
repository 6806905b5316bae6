// Keeps needrestart from restarting the daemon after package updates.

import { existsSync } from "node:fs";
import { dirname } from "node:path";

export const needrestartExceptionPath = "/etc/needrestart/conf.d/skein.conf";

export const needrestartException = `# Written by Skein. The proxy outlives a restart of skein.service and keeps its old libraries, so
# needrestart would restart the daemon after every later update. Reboot the node instead.
$nrconf{override_rc}{qr(^skein\\.service$)} = 0;
`;

/** Whether needrestart is installed and has no exception yet. An edited file is left as it is. */
export function lacksNeedrestartException(path = needrestartExceptionPath): boolean {
  return existsSync(dirname(path)) && !existsSync(path);
}
