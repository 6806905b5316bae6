import t from "tap";
import {
  ClusterStore,
  checkJoinToken,
  checkTokenValidity,
  encodeCommand,
  formatAuthor,
  parseAuthorToken,
} from "../../../src/model/state/index.ts";
import { bootstrap } from "../../builders.ts";
import { stateAfter } from "./states.ts";

const token = { id: "a1", role: "admin", secretHash: "0".repeat(64), createdAtMs: 0 } as const;

/**
 * Applies `before`, then a change authorized by the token. Returns `maxVoters`, which that change
 * sets.
 */
function votersAfter(before: Parameters<typeof encodeCommand>[0][], nowMs = 5): number | undefined {
  const store = new ClusterStore();
  const put = { kind: "put_token", token: { ...token, expiresAtMs: 10 } } as const;
  const entries = [bootstrap, put, ...before].map((command) => encodeCommand(command));
  const authority = { tokenId: token.id, nowMs };
  entries.push(encodeCommand({ kind: "set_max_voters", maxVoters: 7 }, 1, authority));
  entries.forEach((data, at) => {
    store.apply({ index: at + 1, data });
  });
  return store.state.get().maxVoters;
}

t.test("a change is applied only if its token is valid at that point in the log", async (t) => {
  const revocation = { kind: "revoke_token", tokenId: token.id } as const;
  t.equal(votersAfter([]), 7);
  t.equal(votersAfter([revocation]), undefined, "revoked");
  t.equal(votersAfter([], 10), undefined, "expired");
});

t.test("a token is valid only for its own role and until it expires", async (t) => {
  const admin = { ...token, expiresAtMs: 10 };
  const node = { ...admin, role: "node" } as const;
  const first = { isRepeated: false };
  t.strictSame(
    [checkTokenValidity(admin, 9), checkJoinToken(node, 9, first)],
    [undefined, undefined],
  );
  t.match(checkTokenValidity(admin, 10)?.summary, /has expired/);
  t.match(checkJoinToken(node, 10, first), /has expired/);
  t.match(checkTokenValidity(node, 9)?.summary, /is a join token/);
  t.match(checkJoinToken(admin, 9, first), /is an API token/);
});

t.test("a token is kept for a week after it expires", async (t) => {
  const knownAt = (createdAtMs: number) =>
    stateAfter(
      { kind: "put_token", token: { ...token, expiresAtMs: 0 } },
      {
        kind: "put_token",
        token: { ...token, id: "a2", createdAtMs, expiresAtMs: createdAtMs + 1 },
      },
    ).tokens.has(token.id);
  const weekMs = 7 * 86_400_000;
  t.strictSame([knownAt(weekMs - 1), knownAt(weekMs)], [true, false]);
});

t.test("formatAuthor and parseAuthorToken round-trip a token id", async (t) => {
  t.strictSame(["a1", undefined].map(formatAuthor), ["token a1", "local"]);
  t.strictSame(["token a1", "local"].map(parseAuthorToken), ["a1", undefined]);
});
