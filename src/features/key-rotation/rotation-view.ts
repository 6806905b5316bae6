// Describes a key rotation, and what the keys before it could read.

import type { KeyRotationView } from "../../api/contract/cluster/key-rotation.ts";
import { tokenView } from "../../api/views/token-view.ts";
import { type ClusterState, compareText, findValueVersion } from "../../model/state/index.ts";
import { activeGeneration, type Keyring } from "../../model/state/keys/keyring.ts";
import {
  findRotationProgress,
  listKeysToReseal,
  type RotationFacts,
} from "../../model/state/keys/rotation-progress.ts";
import { parseSealedKey } from "../../model/state/keys/sealed-key.ts";
import { listSealedKeys, type SealedEntry } from "../../model/state/keys/sealed-state.ts";
import {
  type StoredValueUser,
  storedValueUsers,
} from "../../model/state/secrets/stored-value-references.ts";
import { storedValueKey } from "../../model/state/secrets/stored-values.ts";

export function rotationView(facts: RotationFacts): KeyRotationView {
  const { state, nowMs } = facts;
  const { keyring } = state;
  const {
    pendingNodes = [],
    absentNodes = [],
    tokens = [],
  } = keyring ? findRotationProgress(facts, keyring) : {};
  return {
    phase: findPhase(keyring),
    generation: activeGeneration(state),
    pendingNodes: pendingNodes.map(({ name }) => name).sort(),
    absentNodes: absentNodes.map(({ id, name }) => ({ id, name })),
    tokens: tokens.map((token) => tokenView(token, nowMs)),
    keysToReseal: listKeysToReseal(state).length,
    exposed: listExposed(state),
  };
}

function findPhase(keyring: Keyring | undefined): KeyRotationView["phase"] {
  if (keyring?.rotation === undefined) return "idle";
  return keyring.rotation.needsKey ? "trust" : "reseal";
}

/** A new value gets a new data key, so it leaves this list. */
function listExposed(state: ClusterState): KeyRotationView["exposed"] {
  const backupSecret = state.clusterBackup?.spec?.secret;
  const users = storedValueUsers(state);
  const exposed = new Map<string, KeyRotationView["exposed"][number]>();
  for (const entry of listSealedKeys(state)) {
    if (!parseSealedKey(entry.key).wasResealed || isUnusedVersion(state, entry, users)) continue;
    const { kind, name } = entry;
    const opensBackups = kind === "secret" && name === backupSecret;
    exposed.set(`${kind} ${name}`, { kind, name, opensBackups });
  }
  return [...exposed].sort(([a], [b]) => compareText(a, b)).map(([, entry]) => entry);
}

/** An earlier version still counts while a service uses it, as after a rollback. */
function isUnusedVersion(
  state: ClusterState,
  { kind, name, key }: SealedEntry,
  users: ReadonlyMap<string, readonly StoredValueUser[]>,
): boolean {
  if (kind !== "secret" && kind !== "login") return false;
  const current = findValueVersion(state, { kind, name });
  const used = (users.get(storedValueKey({ kind, name })) ?? []).map(({ version }) =>
    findValueVersion(state, { kind, name, version }),
  );
  const hasKey = [current, ...used].some(
    (each) => each?.body?.kind === "sealed" && each.body.key === key,
  );
  return current?.body !== undefined && !hasKey;
}
