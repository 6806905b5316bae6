import { existsSync } from "node:fs";
import { join } from "node:path";
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from "@libp2p/crypto/keys";
import type { PrivateKey } from "@libp2p/interface";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import { type NodeId, nodeId } from "../../../lib/index.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { missingFileError, readStateFile } from "../state-file.ts";
import { credentialsFileName } from "./credentials.ts";

/** A node's identity: an Ed25519 key that never leaves it, and the id derived from that key. */
export type Identity = { readonly nodeId: NodeId; readonly privateKey: PrivateKey };

export const identityFileName = "identity.key";

/** Loads the identity of a data directory, creating it on first use. */
export async function loadOrCreateIdentity(directory: string): Promise<Identity> {
  const file = join(directory, identityFileName);
  if (existsSync(file)) return toIdentity(readStateFile(file, privateKeyFromProtobuf));
  // With a new key, neither its own Raft log nor its peers would recognize this node.
  if (existsSync(join(directory, credentialsFileName))) throw missingFileError(file);
  const key = await generateKeyPair("Ed25519");
  saveIdentity(directory, key);
  return toIdentity(key);
}

export function saveIdentity(directory: string, key: PrivateKey): void {
  writeFileAtomicSync(join(directory, identityFileName), privateKeyToProtobuf(key));
}

function toIdentity(privateKey: PrivateKey): Identity {
  return { nodeId: nodeId(peerIdFromPrivateKey(privateKey).toString()), privateKey };
}
