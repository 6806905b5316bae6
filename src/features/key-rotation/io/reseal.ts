import { CodedError, type Logger, messageOf } from "../../../lib/index.ts";
import type { TrustRoot } from "../../../model/state/keys/keyring.ts";
import { parseSealedKey } from "../../../model/state/keys/sealed-key.ts";
import type { SealedEntry } from "../../../model/state/keys/sealed-state.ts";
import { NetworkError } from "../../../transport/index.ts";
import { clusterKeySeed, type HeldKey } from "../../../transport/io/pki/cluster-key.ts";
import { resealKey } from "../../secrets/io/envelope.ts";

/** Returns a data key in base64, sealed to `root`. @throws CodedError `no_cluster_key` */
export function resealEntry(
  entry: SealedEntry,
  root: TrustRoot,
  { keys, logger }: { readonly keys: readonly HeldKey[]; readonly logger: Logger },
): string {
  const { base64, generation } = parseSealedKey(entry.key);
  const held = requireKey(keys, generation);
  const publicKey = Buffer.from(root.clusterPublicKey, "base64url");
  try {
    return resealKey(entry, entry.key, { seed: clusterKeySeed(held), publicKey });
  } catch (error) {
    if (!(error instanceof NetworkError && error.remoteCode === "unsealable")) throw error;
    // No key has ever opened it, so it must not keep the old key from being retired.
    logger.warn(
      { kind: entry.kind, name: entry.name, error: messageOf(error) },
      "damaged secret found during key rotation; set it again",
    );
    return base64;
  }
}

/** @throws CodedError `no_cluster_key` */
export function requireKey(keys: readonly HeldKey[], generation: number): HeldKey {
  const held = keys.find((key) => key.generation === generation);
  if (held !== undefined) return held;
  throw new CodedError(
    "no_cluster_key",
    "The leader lacks the old cluster key. Start a node that was a voter before.",
  );
}
