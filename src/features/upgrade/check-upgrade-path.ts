import { compareWithRelease, previousRelease } from "../../lib/releases.ts";
import { rollingUpgradeRule, upgradePaths } from "../../model/state/fsm/upgrade-path.ts";
import { UpgradeError } from "./errors.ts";

/** Refuses a rolling upgrade of nodes that cannot run beside this release. */
export function requireRollingUpgradePath(
  nodes: readonly { readonly name: string; readonly version: string }[],
): void {
  // The version of a node that has not reported is empty.
  const tooOld = nodes.filter(
    ({ version }) => version && compareWithRelease(version, previousRelease) < 0,
  );
  if (tooOld.length === 0) return;
  const list = tooOld.map(({ name, version }) => `${name} (${version})`).join(", ");
  throw new UpgradeError(
    "conflict",
    `Cannot upgrade ${list}: ${rollingUpgradeRule}. Nothing was changed.\n${upgradePaths}`,
  );
}
