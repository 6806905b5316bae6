import { generateKeyPairSync, randomBytes } from "node:crypto";
import { generateKeyPair } from "@libp2p/crypto/keys";
import t from "tap";
import { seal, unseal } from "../../src/transport/io/pki/seal.ts";

function ed25519() {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const raw = (text: string | undefined) => Buffer.from(text ?? "", "base64url");
  return {
    publicKey: raw(publicKey.export({ format: "jwk" }).x),
    seed: raw(privateKey.export({ format: "jwk" }).d),
  };
}

t.test("unseal needs the right key, the right purpose and an unaltered message", async (t) => {
  const plain = randomBytes(1_000);
  for (let round = 0; round < 50; round += 1) {
    const { publicKey, seed } = ed25519();
    const sealed = seal(publicKey, plain, "a");
    t.same(unseal(seed, sealed, "a"), plain);
    t.throws(() => unseal(seed, sealed, "b"), { message: /Cannot decrypt/ });
    t.throws(() => unseal(ed25519().seed, sealed, "a"), { message: /Cannot decrypt/ });
    const altered = Buffer.from(sealed);
    const offset = round * 20;
    altered[offset] = (altered[offset] ?? 0) ^ 1;
    t.throws(() => unseal(seed, altered, "a"), { message: /Cannot decrypt/ }, `byte ${offset}`);
  }
});

t.test("sealing is randomized, and truncated messages are rejected", async (t) => {
  const { publicKey, seed } = ed25519();
  const plain = Buffer.from("the same");
  t.notSame(seal(publicKey, plain, "a"), seal(publicKey, plain, "a"));
  const sealed = seal(publicKey, plain, "a");
  for (let length = 0; length < sealed.length; length += 1) {
    t.throws(() => unseal(seed, sealed.subarray(0, length), "a"), { message: /Cannot decrypt/ });
  }
  t.same(unseal(seed, seal(publicKey, new Uint8Array(), "a"), "a"), Buffer.alloc(0));
});

t.test("a message can be sealed to a node's identity key", async (t) => {
  const key = await generateKeyPair("Ed25519");
  const sealed = seal(key.publicKey.raw, Buffer.from("hello"), "a");
  t.same(unseal(key.raw.subarray(0, 32), sealed, "a"), Buffer.from("hello"));
});

t.test("a message sealed by release 0.2 opens", async (t) => {
  const sealed = "EfKkOEEr6A7sQOktIfXrl4mW9fuUqjGQKG87iaji8BQNPqoXeQPBGMMdgpRNiO5qa3IRfl10";
  t.equal(String(unseal(Buffer.alloc(32, 7), Buffer.from(sealed, "base64"), "test")), "secret");
});
