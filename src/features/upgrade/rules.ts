import type { Version } from "../../api/contract/cluster/upgrade.ts";
import { UpgradeError } from "./errors.ts";

/**
 * Rejects a package that does not support the cluster version, which is also the storage format.
 */
export function refuseOlderRules({ name, rules }: Version, inForce = 0): void {
  if (rules >= inForce) return;
  throw new UpgradeError(
    "conflict",
    `Cannot downgrade to ${name}: it supports cluster versions up to ${rules}, but the state is already stored in version ${inForce}. Use a package that supports cluster version ${inForce}.`,
  );
}
