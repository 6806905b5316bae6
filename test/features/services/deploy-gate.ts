import type { ProtectionDeps } from "../../../src/features/services/protection/review.ts";
import {
  createDeployReview,
  type ReviewDeps,
} from "../../../src/features/services/review/deploy-review.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { DeployGate } from "../../../src/node/consensus/deploy-gate.ts";

/** The real review. By default every node supports pools and backups, and none shows its files. */
export function createDeployGate(
  facts: ProtectionDeps["facts"],
  checkStorageSupport: ProtectionDeps["checkStorageSupport"] = async () => ({ repositories: {} }),
  findFiles: ReviewDeps["findFiles"] = async () => new Map(),
): DeployGate {
  const gate = new DeployGate({ get: () => facts().state });
  gate.attach(createDeployReview({ facts, checkStorageSupport, findFiles, clock: systemClock }));
  return gate;
}
