// Seals a cluster key to the identity of the node that receives it. An earlier cluster key plays no
// part in this, so its holder learns nothing from a recorded exchange.

import { peerIdFromString } from "@libp2p/peer-id";
import { assert } from "../../lib/index.ts";
import { decodeClusterKey, encodeClusterKey } from "../../transport/io/pki/cluster-key.ts";
import type { Identity } from "../../transport/io/pki/identity.ts";
import { seal, unseal } from "../../transport/io/pki/seal.ts";
import type { KeyCipher } from "./key-exchange.ts";

export function createKeyCipher(identity: Identity, clusterId: string): KeyCipher {
  const purpose = `cluster key of ${clusterId}`;
  const seed = identity.privateKey.raw.subarray(0, 32);
  return {
    seal: (key, recipient) => {
      const { publicKey } = peerIdFromString(recipient);
      assert(publicKey?.type === "Ed25519", "node ids are Ed25519 keys");
      return seal(publicKey.raw, encodeClusterKey(key), purpose);
    },
    open: (sealed, root) => decodeClusterKey(unseal(seed, sealed, purpose), root),
  };
}
