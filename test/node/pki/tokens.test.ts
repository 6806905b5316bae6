import t from "tap";
import { signTokenProof } from "../../../src/api/client/io/token-proof.ts";
import { tokenError } from "../../../src/api/server/access.ts";
import { type NodeId, nodeId } from "../../../src/lib/index.ts";
import {
  emptyClusterState,
  type Token,
  type TokenRefusal,
} from "../../../src/model/state/index.ts";
import { generateTokenSecret, hashSecret, verifyApiToken } from "../../../src/node/pki/tokens.ts";

const admin: Token = {
  id: "a1",
  role: "admin",
  secretHash: hashSecret("secret"),
  expiresAtMs: 1_000,
  createdAtMs: 0,
};
const tokens = new Map([
  ["a1", admin],
  ["n1", { ...admin, id: "n1", role: "node" as const }],
]);

t.test("a refusal explains what is wrong with the token", async (t) => {
  const refusal = (bearer: string | undefined, nowMs = 0) =>
    refusalText(
      verifyApiToken({ ...emptyClusterState, tokens }, bearer, { self: nodeId("n1"), nowMs }),
    );
  t.equal(refusal("a1.secret"), undefined);
  t.match(refusal("a1.secret", 1_000), /has expired/);
  t.match(refusal("n1.secret"), /is a join token.*skein --context local token create --role ROLE/);
  t.match(refusal(undefined), /requires a token/);
  for (const guess of ["n1.guess", "n1", "n1.", "b2.secret", ""]) {
    t.match(refusal(guess), /not known/, `"${guess}" reveals nothing about a token`);
  }
});

t.test("a proof of a token is valid only for the node that it was made for", async (t) => {
  const { secret, stored } = generateTokenSecret({ isKey: true });
  const token: Token = { ...admin, ...stored };
  const state = { ...emptyClusterState, tokens: new Map([[stored.id, token]]) };
  const [n1, n2] = [nodeId("n1"), nodeId("n2")];
  const at = (self: NodeId, proof: string) =>
    refusalText(verifyApiToken(state, `${stored.id}.${proof}`, { self, nowMs: 0 }));
  const proof = signTokenProof(secret, { tokenId: stored.id, nodeId: n1 });
  t.notOk(proof.includes(secret));
  t.equal(at(n1, proof), undefined);
  t.match(at(n2, proof), /not known/, "replaying it to another node fails");
  t.match(at(n1, signTokenProof(secret, { tokenId: "a2", nodeId: n1 })), /not known/);
  t.match(
    at(
      n1,
      signTokenProof(generateTokenSecret({ isKey: true }).secret, {
        tokenId: stored.id,
        nodeId: n1,
      }),
    ),
    /not/,
  );
  t.match(at(n1, stored.publicKey ?? ""), /not known/);
  t.equal(at(n2, secret), undefined, "older clients send the secret itself");
  t.equal(at(n1, proof), undefined, "the proof can be repeated");
  state.tokens.delete(stored.id);
  t.match(at(n1, proof), /not known/, "but not after the token is revoked");
  const older = generateTokenSecret({ isKey: false });
  t.equal(older.stored.publicKey, undefined);
});

function refusalText(refusal: TokenRefusal | undefined): string | undefined {
  return refusal && tokenError(refusal).message;
}
