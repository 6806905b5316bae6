import type { ProtectionDeps } from "../../../src/features/services/protection/review.ts";
import { createDeployReview } from "../../../src/features/services/review/deploy-review.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { DeployGate } from "../../../src/node/consensus/deploy-gate.ts";

/** The real review. By default every node supports pools and backups. */
export function createDeployGate(
  facts: ProtectionDeps["facts"],
  checkStorageSupport: ProtectionDeps["checkStorageSupport"] = async () => ({ repositories: {} }),
): DeployGate {
  const gate = new DeployGate({ get: () => facts().state });
  gate.attach(createDeployReview({ facts, checkStorageSupport, clock: systemClock }));
  return gate;
}
