import t from "tap";
import type { AutomationContent } from "../../../src/model/state/automation/automation.ts";
import { findAutomation } from "../../../src/model/state/automation/records.ts";
import { applyAuthorized } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { describeOutcome, stateAfter } from "./states.ts";

const policy = { kind: "policy", name: "base", spec: { mode: "warn", namespace: "shop" } } as const;
const status = { scannedAtMs: 1, passed: [], findings: [] };
const credentials = { key: "key", box: "box" };
const remove = { kind: "remove_automation", record: policy } as const;

function put(record: AutomationContent = policy, expectedVersion?: number): Command {
  return { kind: "put_automation", record, expectedVersion };
}

t.test("a record is written only if it has the expected version", async (t) => {
  t.equal(describeOutcome(stateAfter(), put(policy, 0)), "accepted");
  t.equal(describeOutcome(stateAfter(put()), put(policy, 2)), "accepted");
  t.match(describeOutcome(stateAfter(put()), put(policy, 0)), /^stale/, "it exists");
  for (const since of [[put({ ...policy, status })], [remove], [remove, put()]])
    t.match(describeOutcome(stateAfter(put(), ...since), put(policy, 2)), /^stale/);
});

t.test("only the spec and credentials start a generation, and absent parts stay", async (t) => {
  const full = { ...policy, status, credentials };
  for (const [change, generation] of [
    [{}, 2],
    [{ status: { ...status, scannedAtMs: 2 } }, 2],
    [{ credentials: { ...credentials } }, 2],
    [{ credentials: { ...credentials, box: "other" } }, 3],
    [{ spec: { mode: "enforce" } }, 3],
  ] as const) {
    const state = stateAfter(put(full), put({ ...policy, ...change }));
    const expected = { ...full, ...change, generation, version: 3 };
    t.strictSame(findAutomation(state, "policy", "base"), expected);
  }
});

t.test("removing the last record leaves nothing in the state", async (t) => {
  const state = stateAfter(put(), remove);
  t.notOk("automations" in state);
  t.match(describeOutcome(state, remove), /^not_found: The policy base/);
});

t.test("a kind has at most 500 records, which can still be changed", async (t) => {
  const state = stateAfter(
    ...Array.from({ length: 500 }, (_, i) => put({ ...policy, name: `p${i}` })),
  );
  t.match(describeOutcome(state, put()), /^conflict: .*limit is 500/);
  t.equal(describeOutcome(state, put({ ...policy, name: "p499", status })), "accepted");
  t.equal(describeOutcome(state, put({ kind: "ageKey", name: "cluster", spec: {} })), "accepted");
});

t.test("only an admin's token can write or remove a record", async (t) => {
  for (const [grant, expected] of [
    [{ role: "admin" }, "accepted"],
    [{ role: "deploy" }, "forbidden"],
    [{ role: "deploy", namespaces: ["shop"] }, "forbidden"],
    [{ role: "viewer" }, "forbidden"],
  ] as const) {
    const token = {
      id: "a1",
      secretHash: "0".repeat(64),
      createdAtMs: 0,
      expiresAtMs: 9,
      ...grant,
    };
    const state = stateAfter(put(), { kind: "put_token", token });
    for (const command of [put(), remove]) {
      const { outcome } = applyAuthorized({ tokenId: "a1", nowMs: 1 }, state, 5, command);
      t.equal(outcome.kind === "rejected" ? outcome.code : outcome.kind, expected, grant.role);
    }
  }
});
