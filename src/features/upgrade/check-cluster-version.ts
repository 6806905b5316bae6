import type { SkeinVersion } from "../../api/contract/cluster/upgrade.ts";
import { UpgradeError } from "./errors.ts";

/**
 * Rejects a package that does not support the cluster version, which is also the storage format.
 */
export function requireClusterVersionSupport(
  { name, rules: maxSupported }: SkeinVersion,
  clusterVersion: number,
): void {
  if (maxSupported >= clusterVersion) return;
  throw new UpgradeError(
    "conflict",
    `Cannot downgrade to ${name}: it supports cluster versions up to ${maxSupported}, but the state is already stored in version ${clusterVersion}. Use a package that supports cluster version ${clusterVersion}.`,
  );
}
