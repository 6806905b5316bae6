import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import { createNodeSigner } from "../../src/transport/io/pki/node-signer.ts";
import { newIdentity } from "./real-nodes.ts";

t.test("a signature verifies only for its author and its exact bytes", async (t) => {
  const [author, other] = [await newIdentity(t), await newIdentity(t)];
  const [signer, checker] = [createNodeSigner(author), createNodeSigner(other)];
  const bytes = Buffer.from("a message");
  const signature = signer.sign(bytes);
  t.equal(checker.verify(author.nodeId, bytes, signature), true);
  t.equal(checker.verify(author.nodeId, bytes, signature), true, "also with a cached key");
  const altered = Buffer.from(signature);
  altered.writeUInt8(altered.readUInt8(3) ^ 1, 3);
  for (const [what, node, text, by] of [
    ["another author", other.nodeId, bytes, signature],
    ["other bytes", author.nodeId, Buffer.from("another message"), signature],
    ["an altered signature", author.nodeId, bytes, altered],
    ["a short signature", author.nodeId, bytes, signature.subarray(1)],
    ["no signature", author.nodeId, bytes, new Uint8Array()],
    ["another's signature", author.nodeId, bytes, checker.sign(bytes)],
    ["an id without a key", nodeId("node-1"), bytes, signature],
    ["a malformed id", nodeId("x"), bytes, signature],
  ] as const) {
    t.equal(checker.verify(node, text, by), false, what);
  }
});
