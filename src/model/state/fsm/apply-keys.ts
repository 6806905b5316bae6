// Applies the commands that rotate the cluster key. See docs/design/security.md.

import { assertNever, type NodeId } from "../../../lib/index.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { RotationStep } from "../keys/key-commands.ts";
import { isKeyHolder, type KeyRotation, type Keyring, pinsOldRoot } from "../keys/keyring.ts";
import { listKeysToReseal } from "../keys/rotation-progress.ts";
import { dataKeyId, formatResealedKey, parseSealedKey } from "../keys/sealed-key.ts";
import { listSealedKeysOfCommand, replaceSealedKeys } from "../keys/sealed-state.ts";
import type { Command } from "./command.ts";

type Step<Kind> = Extract<RotationStep, { kind: Kind }>;
type Rotating = Keyring & { readonly rotation: KeyRotation };

export function rotateKey(state: ClusterState, { step }: CommandOf<"rotate_key">): ApplyResult {
  if (step.kind === "start") return start(state, step);
  if (state.keyring?.rotation === undefined)
    return rejected(
      state,
      "conflict",
      "No key rotation is in progress. See: skein node rotate-key --status",
    );
  const keyring = { ...state.keyring, rotation: state.keyring.rotation };
  if (step.kind === "consent") return addConsent(state, keyring, step);
  if (step.basedOn !== keyring.version) return stale(state);
  switch (step.kind) {
    case "add":
      return addRoot(state, keyring, step);
    case "activate":
      return activate(state, keyring);
    case "reseal":
      return reseal(state, keyring, step);
    case "retire":
      return retire(state, keyring);
    default:
      return assertNever(step);
  }
}

function start(state: ClusterState, { first, nowMs }: Step<"start">): ApplyResult {
  if (state.keyring?.rotation) return accepted(state);
  const rotation = { startedAtMs: nowMs, needsKey: true, consent: [] };
  if (state.keyring) return accepted({ ...state, keyring: { ...state.keyring, rotation } });
  if (first?.generation !== 0) return stale(state);
  const keyring = {
    active: first,
    previous: [],
    lastGeneration: 0,
    version: state.index,
    rotation,
  };
  return accepted({ ...state, keyring });
}

function addConsent(state: ClusterState, keyring: Rotating, { ids }: Step<"consent">): ApplyResult {
  const agreed = new Set([...keyring.rotation.consent, ...ids]);
  const known = new Set([...state.nodes.keys(), ...state.tokens.keys()]);
  const consent = [...agreed].filter((id) => known.has(id));
  return accepted({
    ...state,
    keyring: { ...keyring, rotation: { ...keyring.rotation, consent } },
  });
}

function addRoot(
  state: ClusterState,
  keyring: Rotating,
  { root, holder }: Step<"add">,
): ApplyResult {
  if (!keyring.rotation.needsKey || root.generation <= keyring.lastGeneration) return stale(state);
  // A removed leader leads until it learns of its removal.
  if (!state.nodes.has(holder)) return stale(state);
  const added = { ...keyring, next: root, lastGeneration: root.generation, version: state.index };
  return recordKeyHolders({ ...state, keyring: added }, { nodes: [holder] });
}

function activate(state: ClusterState, { next, ...keyring }: Rotating): ApplyResult {
  if (next === undefined) return stale(state);
  return accepted({
    ...state,
    keyring: {
      ...keyring,
      active: next,
      previous: [...keyring.previous, keyring.active],
      version: state.index,
      rotation: { ...keyring.rotation, needsKey: false },
    },
  });
}

/** Skips the keys that were deleted or replaced since the leader read them. */
function reseal(state: ClusterState, { active }: Keyring, { keys }: Step<"reseal">): ApplyResult {
  const byKey = Map.groupBy(keys, ({ key }) => key);
  return accepted(
    replaceSealedKeys(state, ({ kind, name }, key) => {
      const found = byKey.get(key)?.find((entry) => entry.kind === kind && entry.name === name);
      return found ? formatResealedKey(found.resealed, active.generation, dataKeyId(key)) : key;
    }),
  );
}

function retire(state: ClusterState, { rotation, ...keyring }: Rotating): ApplyResult {
  if (rotation.needsKey) return stale(state);
  // A write that was sealed to an old key may have been committed after the leader's check.
  if (listKeysToReseal(state).length > 0) return stale(state);
  const tokens = new Map([...state.tokens].filter(([, token]) => !pinsOldRoot(state, token)));
  return accepted({
    ...state,
    tokens,
    keyring: { ...keyring, previous: [], version: state.index },
  });
}

function stale(state: ClusterState): ApplyResult {
  return rejected(state, "stale", "The key rotation has moved on. Try again.");
}

/** Allows members to receive every key that exists now. */
export function recordKeyHolders(
  state: ClusterState,
  { nodes }: { readonly nodes: readonly NodeId[] },
): ApplyResult {
  const generation = state.keyring?.lastGeneration ?? 0;
  const members = new Set(nodes.filter((node) => state.nodes.has(node)));
  const others = (state.keyHolders ?? []).filter(({ nodeId }) => !members.has(nodeId));
  const recorded = [...members].map((nodeId) => ({ nodeId, generation }));
  return accepted({ ...state, keyHolders: [...others, ...recorded] });
}

/** A rotation never ends with a key that a removed node may have: it makes another one. */
export function withoutKeyHolders(state: ClusterState, removed: readonly NodeId[]): ClusterState {
  if (state.keyHolders === undefined) return state;
  const keyHolders = state.keyHolders.filter(({ nodeId }) => !removed.includes(nodeId));
  if (state.keyring?.rotation === undefined) return { ...state, keyHolders };
  const { next, ...keyring } = state.keyring;
  const { generation } = next ?? keyring.active;
  const isExposed = removed.some((node) => isKeyHolder(state, node, generation));
  if (!isExposed) return { ...state, keyHolders };
  const rotation = { ...state.keyring.rotation, needsKey: true };
  return { ...state, keyHolders, keyring: { ...keyring, version: state.index, rotation } };
}

/** Whether a command was made for a key that is not in use, as by a node that lags behind. */
export function usesRetiredKey({ keyring }: ClusterState, command: Command): boolean {
  if (keyring === undefined) return false;
  const usable = [...keyring.previous, keyring.active].map(({ generation }) => generation);
  if (command.kind === "put_token") return !usable.includes(command.token.keyGeneration ?? 0);
  return listSealedKeysOfCommand(command).some(
    ({ key }) => !usable.includes(parseSealedKey(key).generation),
  );
}
