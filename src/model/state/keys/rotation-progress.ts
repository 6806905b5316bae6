// What a key rotation is waiting for. The leader's planner, the API and the alert all read this.

import type { NodeId } from "../../../lib/index.ts";
import type { ClusterNode, ClusterState, Token } from "../cluster-state.ts";
import type { LogStatus } from "../fsm/log-interfaces.ts";
import { isDownStatus, memberStatus, type Observations } from "../observations.ts";
import { listKeyCustodians } from "./key-custody.ts";
import { activeGeneration, type Keyring, pinsOldRoot } from "./keyring.ts";
import { parseSealedKey } from "./sealed-key.ts";
import { listSealedKeys, type SealedEntry } from "./sealed-state.ts";

export type RotationFacts = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly log: Pick<LogStatus, "voters" | "learners">;
  readonly nowMs: number;
};

type RotationProgress = {
  /** Running nodes that lack the latest roots or, as custodians, the newest key. */
  readonly pendingNodes: readonly ClusterNode[];
  /** The same for nodes that are down, unless an admin has agreed to go on without them. */
  readonly absentNodes: readonly ClusterNode[];
  /** The valid tokens that retirement would revoke, unless an admin has agreed to that. */
  readonly tokens: readonly Token[];
  /** A majority of the voters are running, and have the newest key on disk. */
  readonly isKeyOnQuorum: boolean;
};

export function findRotationProgress(facts: RotationFacts, keyring: Keyring): RotationProgress {
  const { state, observations, log, nowMs } = facts;
  const { generation } = keyring.next ?? keyring.active;
  const consent = new Set(keyring.rotation?.consent);
  const custodians = listKeyCustodians(state, log);
  const isUpToDate = (node: NodeId) => {
    const { version = 0, held = [] } = observations.reports.get(node)?.keys ?? {};
    const needsKey = custodians.includes(node);
    return version >= keyring.version && (!needsKey || held.includes(generation));
  };
  const behind = [...state.nodes.values()].filter(({ id }) => !isUpToDate(id));
  const holders = log.voters.filter((node) => offersKey(facts, node, generation));
  return {
    pendingNodes: behind.filter(({ id }) => !isDown(observations, id)),
    absentNodes: behind.filter(({ id }) => isDown(observations, id) && !consent.has(id)),
    tokens: [...state.tokens.values()].filter(
      (token) => pinsOldRoot(state, token) && isUsable(token, nowMs) && !consent.has(token.id),
    ),
    isKeyOnQuorum: holders.length > log.voters.length / 2,
  };
}

/** Whether a running member reports that it has a key on disk. */
export function offersKey(
  { state, observations }: RotationFacts,
  node: NodeId,
  generation: number,
): boolean {
  if (!state.nodes.has(node) || isDown(observations, node)) return false;
  return observations.reports.get(node)?.keys?.held.includes(generation) ?? false;
}

export function isDown(observations: Observations, node: NodeId): boolean {
  const status = memberStatus(observations, node);
  return isDownStatus(status);
}

export function listKeysToReseal(state: ClusterState): readonly SealedEntry[] {
  const active = activeGeneration(state);
  return listSealedKeys(state).filter(({ key }) => parseSealedKey(key).generation < active);
}

function isUsable({ expiresAtMs, usesLeft }: Token, nowMs: number): boolean {
  return expiresAtMs > nowMs && usesLeft !== 0;
}
