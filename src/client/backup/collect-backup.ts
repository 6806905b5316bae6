import type { PassphraseLock } from "../../features/secrets/io/passphrase.ts";
import { saveAutomations } from "./backup-automations.ts";
import { isRestorable } from "./backup-format.ts";
import { saveObjects } from "./backup-objects.ts";
import { saveStoredValues } from "./backup-secrets.ts";
import type { BackupContext } from "./context.ts";

/**
 * Collects the desired state, without images and synced files. Secrets and keys are sealed for
 * `lock`, or left out without one.
 */
export async function collectBackup(context: BackupContext, lock: PassphraseLock | undefined) {
  const committed = await context.client.call("backup", { signal: context.signal });
  const services = committed.services.filter(isRestorable);
  return {
    ...committed,
    services,
    ...(committed.hasObjects && (await saveObjects(context, lock))),
    ...(committed.hasAutomations && (await saveAutomations(context, lock))),
    ...(await saveStoredValues(context, services, lock)),
  };
}
