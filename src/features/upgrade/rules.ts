import type { Version } from "../../api/contract/cluster/upgrade.ts";
import { UpgradeError } from "./errors.ts";

/** The rules in force are also the format of what is stored. */
export function refuseOlderRules({ name, rules }: Version, inForce = 0): void {
  if (rules >= inForce) return;
  throw new UpgradeError(
    "conflict",
    `There is no way back to ${name}: it knows rules up to ${rules}, and the cluster has stored its state by rules ${inForce} since all machines knew them. Upgrade to a package that knows rules ${inForce}.`,
  );
}
