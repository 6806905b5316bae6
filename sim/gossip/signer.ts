import { crc32 } from "node:zlib";
import type { NodeId } from "../../src/lib/index.ts";
import type { NodeSigner } from "../../src/transport/index.ts";

/** A cheap checksum in place of signatures. Simulated nodes never sign as another node. */
export function simSigner(
  self: NodeId,
  { onSign, onVerify }: { readonly onSign?: () => void; readonly onVerify?: () => void } = {},
): NodeSigner {
  return {
    sign: (bytes) => {
      onSign?.();
      return computeSignature(self, bytes);
    },
    verify: (author, bytes, signature) => {
      onVerify?.();
      return computeSignature(author, bytes).equals(signature);
    },
  };
}

function computeSignature(author: NodeId, bytes: Uint8Array): Buffer {
  // As long as an Ed25519 signature, so that messages have their real size.
  const signature = Buffer.alloc(64);
  signature.writeUInt32BE(crc32(bytes, crc32(author)));
  return signature;
}
