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
  nodes: Partial<Pick<ReviewDeps, "findFiles" | "checkSuccessor" | "assessData">> = {},
): DeployGate {
  const gate = new DeployGate({ get: () => facts().state });
  const silent = {
    findFiles: async () => new Map(),
    checkSuccessor: async () => null,
    assessData: async () => [],
  };
  const deps = { facts, checkStorageSupport, clock: systemClock, ...silent, ...nodes };
  gate.attach(createDeployReview(deps));
  return gate;
}
