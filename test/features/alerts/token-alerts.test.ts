import t from "tap";
import type { Token } from "../../../src/model/state/index.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { AlertHarness } from "./alert-harness.ts";

const dayMs = 86_400_000;

function createToken(role: Token["role"], ttlDays: number) {
  const world = new FakeCluster(["n1"]);
  const harness = new AlertHarness(world);
  const times = { createdAtMs: world.now, expiresAtMs: world.now + ttlDays * dayMs };
  const token = { id: "a1", name: "ci", role, secretHash: "0".repeat(64), ...times };
  world.submit({ kind: "put_token", token });
  const causeOnDay = (day: number, audience?: "viewer") => {
    harness.inputOverrides = { nowMs: times.createdAtMs + day * dayMs, audience };
    return harness.query().find(({ reason }) => reason === "token_expiring")?.cause;
  };
  return { world, causeOnDay };
}

t.test("a long-lived token raises an alert around its expiry, until it is revoked", async (t) => {
  const { world, causeOnDay } = createToken("deploy", 90);
  t.equal(causeOnDay(75), undefined);
  t.match(causeOnDay(76), "The deploy token a1 (ci) expires at");
  t.match(causeOnDay(76, "viewer"), "The deploy token a1 expires at");
  t.match(causeOnDay(90), "expired at");
  t.equal(causeOnDay(91), undefined);
  world.submit({ kind: "revoke_token", tokenId: "a1" });
  t.equal(causeOnDay(76), undefined);
});

t.test("short-lived tokens and join tokens expire without an alert", async (t) => {
  t.equal(createToken("deploy", 6).causeOnDay(5.9), undefined);
  t.equal(createToken("node", 90).causeOnDay(89), undefined);
});
