import t, { type Test } from "tap";
import { tokenError } from "../../../src/api/server/access.ts";
import { qualifyCommands } from "../../../src/cli/session/qualify-commands.ts";
import { type Clock, nodeId } from "../../../src/lib/index.ts";
import { ClusterStore, encodeCommand, type Token } from "../../../src/model/state/index.ts";
import { createNodeAdmitter } from "../../../src/node/pki/admit.ts";
import { TokenAccess } from "../../../src/node/pki/token-access.ts";
import { TokenClock } from "../../../src/node/pki/token-clock.ts";
import { hashSecret } from "../../../src/node/pki/tokens.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";

const dayMs = 86_400_000;

/** Creates a node whose clock is `behindMs` behind the true time. */
function startNode(t: Test, { behindMs = 0 } = {}) {
  const trueClock = new VirtualClock();
  const clock: Clock = {
    now: () => trueClock.now() - behindMs,
    monotonic: () => trueClock.monotonic(),
    sleep: (ms, options) => trueClock.sleep(ms, options),
  };
  const store = new ClusterStore();
  const time = new TokenClock({ store, clock });
  t.teardown(() => time[Symbol.dispose]());
  const access = new TokenAccess({
    self: nodeId("n1"),
    state: store.state,
    now: (tokenId) => time.now(tokenId),
    clock,
  });
  let index = 0;
  /** Applies a command proposed by a node with a correct clock. */
  const apply = (command: Parameters<typeof encodeCommand>[0], atMs = trueClock.now()) => {
    index += 1;
    store.apply({ index, data: encodeCommand(command, atMs) });
  };
  const put = (ttlMs: number, role: Token["role"] = "admin") => {
    const times = { createdAtMs: trueClock.now(), expiresAtMs: trueClock.now() + ttlMs };
    const token = { id: "a1", role, secretHash: hashSecret("secret"), ...times };
    apply({ kind: "put_token", token });
  };
  return { trueClock, clock, store, time, access, apply, put };
}

t.test("a node whose clock is behind rejects an expired token", async (t) => {
  const { trueClock, access, put, store, clock } = startNode(t, { behindMs: 30 * dayMs });
  put(60_000);
  await trueClock.advance(59_000);
  t.equal(access.checkToken("a1.secret"), undefined);
  await trueClock.advance(2_000);
  t.match(access.checkToken("a1.secret")?.summary, /has expired/);

  const restarted = new ClusterStore();
  restarted.restore(store.snapshot(), store.state.get().index);
  using later = new TokenClock({ store: restarted, clock });
  t.equal(
    later.now("a1"),
    trueClock.now() - 61_000,
    "a snapshot provides the token's creation time",
  );
  later.setSkew(-30 * dayMs);
  t.equal(later.now("a1"), trueClock.now() - 2_000, "peers provide the current time");
  t.equal(later.now(), later.now("a1"), "new tokens use that time");
  later.setSkew(undefined);
  t.equal(later.now(), clock.now());
});

t.test(
  "an entry dated after a token's expiry expires it, whatever later entries say",
  async (t) => {
    const { trueClock, clock, access, apply, put } = startNode(t, { behindMs: dayMs });
    put(60_000);
    apply({ kind: "set_max_voters", maxVoters: 3 }, trueClock.now() + 60_000);
    apply({ kind: "set_max_voters", maxVoters: 5 }, clock.now());
    t.match(access.checkToken("a1.secret")?.summary, /has expired/);
  },
);

t.test("an entry from a clock that was ahead does not affect later tokens", async (t) => {
  const { trueClock, time, access, apply, put } = startNode(t);
  apply({ kind: "set_max_voters", maxVoters: 3 }, trueClock.now() + 900 * dayMs);
  t.equal(time.now(), trueClock.now(), "they get the correct time");
  put(60_000);
  t.equal(access.checkToken("a1.secret"), undefined);
  await trueClock.advance(60_000);
  t.match(access.checkToken("a1.secret")?.summary, /has expired/);
});

t.test("a node whose clock is behind rejects an expired join token", async (t) => {
  const { trueClock, store, time, put } = startNode(t, { behindMs: dayMs });
  const admit = createNodeAdmitter({
    isDown: async () => false,
    state: store.state,
    submit: () => Promise.reject(new Error("it was not refused")),
    now: (tokenId) => time.now(tokenId),
  });
  put(60_000, "node");
  await trueClock.advance(61_000);
  const node = {
    nodeId: nodeId("n9"),
    name: "n9",
    address: "n9:1",
    labels: {},
    rules: 10,
    routes: [],
  };
  const { signal } = new AbortController();
  await t.rejects(admit({ ...node, tokenId: "a1", secret: "secret" }, { signal }), {
    code: "token_invalid",
    message: /has expired/,
  });
});

t.test("the token clock returns whole milliseconds", async (t) => {
  let monotonicMs = 0.3;
  const clock: Clock = {
    now: () => 0,
    monotonic: () => monotonicMs,
    sleep: () => Promise.reject(new Error("no sleep is expected")),
  };
  using time = new TokenClock({ store: new ClusterStore(), clock });
  time.setSkew(-3_000);
  monotonicMs = 7.9;
  t.equal(time.now(), 1_007);
});

t.test("the local clock is used if the skew is small", async (t) => {
  const { trueClock, time, put } = startNode(t);
  put(1);
  await trueClock.advance(5_000);
  time.setSkew(-500);
  t.equal(time.now("a1"), trueClock.now());
});

t.test("a watch fires when its token is revoked or expires, and not before", async (t) => {
  const ends: Readonly<Record<string, (node: ReturnType<typeof startNode>) => unknown>> = {
    "was revoked": ({ apply }) => apply({ kind: "revoke_token", tokenId: "a1" }),
    "has expired": ({ trueClock }) => trueClock.advance(61_000),
  };
  for (const [cause, end] of Object.entries(ends)) {
    const node = startNode(t, { behindMs: dayMs });
    node.put(120_000);
    const reasons: string[] = [];
    const unwatched: string[] = [];
    node.access.watch("a1", (reason) => reasons.push(reason.summary));
    const stop = node.access.watch("a1", (reason) => unwatched.push(reason.summary));
    await node.trueClock.advance(60_000);
    node.apply({ kind: "set_max_voters", maxVoters: 3 });
    t.strictSame(reasons, []);
    stop();
    await end(node);
    t.equal(reasons.length, 1);
    t.match(reasons[0], new RegExp(`^The token ${cause}`));
    t.strictSame(unwatched, []);
  }
});

t.test("a watch on an already removed token fires promptly", async (t) => {
  const { trueClock, access } = startNode(t);
  const reasons: string[] = [];
  access.watch("gone", (reason) => reasons.push(reason.summary));
  await trueClock.advance(10);
  t.equal(reasons.length, 1);
});

t.test("the remedy for a refused token does not add --host to its command", async (t) => {
  const { access, put } = startNode(t);
  put(0);
  for (const bearer of [undefined, "a1.wrong", "a1.secret"]) {
    const refusal = access.checkToken(bearer);
    const shown = refusal && qualifyCommands(tokenError(refusal).message, { host: "n1" });
    t.match(shown, /on a member with: `skein --context local token create/);
  }
});

t.test("a token survives an entry whose timestamp is far ahead of all clocks", async (t) => {
  const { trueClock, time, access, apply, put } = startNode(t);
  put(60_000);
  time.setSkew(0);
  apply({ kind: "set_max_voters", maxVoters: 3 }, trueClock.now() + 900 * dayMs);
  t.equal(access.checkToken("a1.secret"), undefined);
  await trueClock.advance(60_000);
  t.match(access.checkToken("a1.secret")?.summary, /has expired/);
});

t.test("a token warns in the last quarter of its life, and for 14 days at most", async (t) => {
  for (const { ttlDays, quietDays } of [
    { ttlDays: 4, quietDays: 3 },
    { ttlDays: 365, quietDays: 351 },
  ]) {
    const { trueClock, access, put } = startNode(t);
    put(ttlDays * dayMs);
    await trueClock.advance(quietDays * dayMs - 1);
    t.equal(access.findWarning("a1"), undefined);
    await trueClock.advance(1);
    t.match(access.findWarning("a1"), /^The token a1 expires at \d{4}-/);
  }
});
