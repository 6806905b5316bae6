// Real key services and value set stores on an in-memory network. The first node is the only voter.

import { hash } from "node:crypto";
import { join } from "node:path";
import { ed25519 } from "@noble/curves/ed25519.js";
import { GrantedKeys } from "../../../src/features/secrets/io/granted-keys.ts";
import { KeyService } from "../../../src/features/secrets/io/key-service.ts";
import { mayReadSecret } from "../../../src/features/secrets/io/reader-access.ts";
import { ValueSetStore } from "../../../src/features/secrets/io/value-set-store.ts";
import { nodeId, type ReadableCell, silentLogger } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { ContentService } from "../../../src/transport/blobs/index.ts";
import { openFileBlobStore } from "../../../src/transport/blobs/io/file-store.ts";
import { createMemoryNetwork } from "../../../src/transport/memory-network.ts";
import type { NodeSigner } from "../../../src/transport/node-signer.ts";

const seedOf = (name: string) => hash("sha256", name, "buffer");
const publicKeyOf = (name: string) => ed25519.getPublicKey(seedOf(name));

export function signerOf(name: string): NodeSigner {
  return {
    sign: (bytes) => ed25519.sign(bytes, seedOf(name)),
    verify: (author, bytes, signature) =>
      signature.length === 64 && ed25519.verify(signature, bytes, publicKeyOf(author)),
  };
}

/** Returns a function that starts a node on its first use. */
export function createValueSetNodes(
  state: ReadableCell<ClusterState>,
  voter: string,
  { directory, signal }: { directory: string; signal: AbortSignal },
) {
  const hub = createMemoryNetwork();
  const start = async (name: string) => {
    const shared = { network: hub.join(nodeId(name)), voters: () => [nodeId(voter)], clock };
    const store = await openFileBlobStore(join(directory, name));
    const keys = new KeyService({
      ...shared,
      state,
      grants: new GrantedKeys(join(directory, `${name}.keys`), silentLogger),
      ownSeed: seedOf(name),
      publicKeyOf,
      activeRoot: () => ({
        generation: 0,
        clusterPublicKey: Buffer.from(publicKeyOf("cluster")).toString("base64url"),
      }),
      clusterSeed: () => (name === voter ? seedOf("cluster") : undefined),
      mayRead: (reader, secret) =>
        mayReadSecret({ state: state.get(), signer: signerOf(name), now: () => 0 }, reader, secret),
    });
    return {
      keys,
      store,
      sets: new ValueSetStore(
        keys,
        new ContentService({ ...shared, store, nameOf: String, signal }),
      ),
    };
  };
  const nodes = new Map<string, ReturnType<typeof start>>();
  return async (name = voter) => {
    await nodes.getOrInsertComputed(voter, start);
    return await nodes.getOrInsertComputed(name, start);
  };
}
