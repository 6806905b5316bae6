import t from "tap";
import { rotateAccountKey } from "../../../src/features/certificates/rotate-account-key.ts";
import { CertificateError } from "../../../src/model/state/certificates/errors.ts";
import { minuteMs, OneLeader } from "./one-leader.ts";

const { signal } = new AbortController();
const fail = (code: CertificateError["code"]) =>
  Promise.reject(new CertificateError(code, { cause: "No", remedy: "" }));
const accountOf = (leader: OneLeader) => leader.state.get().https?.account?.box;

async function rotate(leader: OneLeader) {
  const result = rotateAccountKey(leader.deps, { signal });
  await leader.pass(minuteMs);
  return await result;
}

t.test(
  "the key changes only after the running orders, whose challenges depend on it",
  async (t) => {
    const leader = new OneLeader();
    leader.judge = () => "pending";
    await leader.pass(1_000);
    const before = accountOf(leader);
    t.strictSame(await rotate(leader), { state: "pending" });
    t.equal(accountOf(leader), before);
    leader.judge = () => "ready";
    await leader.pass(minuteMs);
    t.not(accountOf(leader), before);
    t.strictSame(await rotate(leader), { state: "replaced" });
  },
);

t.test("while the issuer delays the change, orders go on", async (t) => {
  const leader = new OneLeader({ changeAccountKey: () => fail("away") });
  leader.judge = () => "refused";
  await leader.pass(1_000);
  t.strictSame(await rotate(leader), { state: "pending", problem: "No." });
  leader.judge = () => "ready";
  await leader.pass(10 * minuteMs);
  t.ok(leader.stored.record.certificate);
});

t.test("a refusal keeps the old key, and does not affect the next request", async (t) => {
  let refuses = true;
  const leader = new OneLeader({
    changeAccountKey: () => (refuses ? fail("refused") : Promise.resolve()),
  });
  await leader.pass(minuteMs);
  const before = accountOf(leader);
  t.strictSame(await rotate(leader), { state: "refused", problem: "No." });
  t.equal(accountOf(leader), before);
  refuses = false;
  t.strictSame(await rotate(leader), { state: "replaced" });
});

t.test("a rehearsal keeps its key", async (t) => {
  const leader = new OneLeader();
  await t.rejects(rotateAccountKey(leader.deps, { signal }), { code: "not_found" });
  await leader.pass(minuteMs);
  const state = leader.state.get();
  leader.state.set(Object.assign({ ...state }, { clusterBackup: { isRehearsal: true } }));
  await t.rejects(rotateAccountKey(leader.deps, { signal }), /rebuilt from a backup/);
});
