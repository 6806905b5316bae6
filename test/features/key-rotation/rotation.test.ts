import { generateKeyPairSync } from "node:crypto";
import t from "tap";
import { detectKeyRotationAlerts } from "../../../src/features/alerts/key-rotation-alerts.ts";
import { resealEntry } from "../../../src/features/key-rotation/io/reseal.ts";
import {
  listUnrecordedHolders,
  planRotation,
} from "../../../src/features/key-rotation/plan-rotation.ts";
import { rotationView } from "../../../src/features/key-rotation/rotation-view.ts";
import { openEnvelope, sealEnvelope } from "../../../src/features/secrets/io/envelope.ts";
import { assert, nodeId, serviceKey, silentLogger } from "../../../src/lib/index.ts";
import { encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import type { ClusterState, Command, Observations } from "../../../src/model/state/index.ts";
import type { RotationStep } from "../../../src/model/state/keys/key-commands.ts";
import { listKeysToReseal } from "../../../src/model/state/keys/rotation-progress.ts";
import { dataKeyId, formatSealedKey } from "../../../src/model/state/keys/sealed-key.ts";
import type { SealedName } from "../../../src/model/state/keys/sealed-name.ts";
import { listSealedKeys, replaceSealedKeys } from "../../../src/model/state/keys/sealed-state.ts";
import { clusterKeySeed } from "../../../src/transport/io/pki/cluster-key.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";
import { sealedWrites } from "../../model/state/keys/sealed-writes.ts";
import { describeOutcome } from "../../model/state/states.ts";

const [n1, n2, n3] = [nodeId("n1"), nodeId("n2"), nodeId("n3")];
const plain = Buffer.from("hunter2");
const idleReport = {
  skeinVersion: "0.4.0",
  runtime: "memory",
  runtimeVersion: "1",
  platform: { os: "linux", arch: "amd64" },
  capacity: { cpuMillis: 1, memoryBytes: 1 },
  httpPort: 80,
  routesIndex: 0,
  appliedIndex: 0,
  tasks: [],
};

function createKey(generation: number) {
  const { privateKey } = generateKeyPairSync("ed25519");
  const root = {
    generation,
    clusterPublicKey: privateKey.export({ format: "jwk" }).x ?? "",
    caPem: "",
  };
  const clusterKeyPem = privateKey.export({ format: "pem", type: "pkcs8" }).toString();
  const seal = (name: SealedName) => {
    const { key, box } = sealEnvelope(name, plain, Buffer.from(root.clusterPublicKey, "base64url"));
    return { key: formatSealedKey(key, generation), box };
  };
  return { root, seal, held: { ...root, clusterKeyPem, caKeyPem: "" } };
}
const [old, fresh] = [createKey(0), createKey(1)];

const command = (step: RotationStep): Command => ({ kind: "rotate_key", step });
const at = ({ keyring }: ClusterState) => ({ basedOn: keyring?.version ?? 0 });
const after = (state: ClusterState, step: RotationStep) => applyAll([command(step)], state);
const putToken = (id: string, fields = {}): Command => ({
  kind: "put_token",
  token: {
    id,
    role: "admin",
    secretHash: "a".repeat(64),
    expiresAtMs: 2 ** 40,
    createdAtMs: 0,
    ...fields,
  },
});

function resealStep(state: ClusterState): RotationStep {
  const leader = { keys: [old.held], logger: silentLogger };
  const keys = listKeysToReseal(state).map((entry) => ({
    ...entry,
    resealed: resealEntry(entry, fresh.root, leader),
  }));
  return { kind: "reseal", ...at(state), keys };
}

/** Three voters. Those that are not named have the latest roots and both keys. */
function factsOf(state: ClusterState, { down = [], keyless = [] }: Record<string, string[]> = {}) {
  const voters = [n1, n2, n3];
  const keysOf = (node: string) => ({
    version: at(state).basedOn,
    held: [...down, ...keyless].includes(node) ? [0] : [0, 1],
  });
  const observations: Observations = {
    members: new Map(
      voters.map((id) => [id, { status: down.includes(id) ? "failed" : "alive", sinceMs: 0 }]),
    ),
    reports: new Map(voters.map((id) => [id, { ...idleReport, nodeId: id, keys: keysOf(id) }])),
  };
  return {
    state,
    observations,
    log: { voters, learners: [], isSettled: true },
    nowMs: 10,
    unchangedForMs: 60_000,
  };
}

function plan(facts: ReturnType<typeof factsOf>) {
  assert(facts.state.keyring !== undefined, "a rotation has started");
  return planRotation(facts, facts.state.keyring)?.kind ?? "wait";
}

const envelopes: (SealedName & { key: string; box: string })[] = [];
const empty = applyAll([putToken("old")], clusterOf("n1", "n2", "n3"));
const writes = sealedWrites(empty, "a", (name) => {
  const envelope = old.seal(name);
  envelopes.push({ ...name, ...envelope });
  return envelope;
});
const start = { kind: "start", first: old.root, nowMs: 0 } as const;
const started = after(applyAll(writes, empty), start);
const added = after(started, { kind: "add", ...at(started), root: fresh.root, holder: n1 });
const activated = after(added, { kind: "activate", ...at(added) });
const resealed = after(activated, resealStep(activated));
const retired = after(resealed, { kind: "retire", ...at(resealed) });

t.test("after a rotation, every sealed field opens with the new key and not the old", async (t) => {
  const snapshot = Buffer.from(encodeState(retired));
  t.equal(envelopes.length, 11);
  for (const before of envelopes) {
    const { key = "" } =
      listSealedKeys(retired).find((entry) => dataKeyId(entry.key) === dataKeyId(before.key)) ?? {};
    const envelope = { key, box: before.box };
    t.same(openEnvelope(before, envelope, clusterKeySeed(fresh.held)), plain, before.kind);
    t.throws(() => openEnvelope(before, envelope, clusterKeySeed(old.held)));
    t.notOk(snapshot.includes(before.key));
  }
});

t.test("resealing changes no version or content, and overwrites no newer value", async (t) => {
  const withoutKeys = (state: ClusterState) => ({
    ...replaceSealedKeys(state, () => ""),
    index: 0,
  });
  t.strictSame(encodeState(withoutKeys(resealed)), encodeState(withoutKeys(activated)));
  const rewritten = applyAll(sealedWrites(activated, "a", fresh.seal), activated);
  t.equal(after(rewritten, resealStep(activated)).objects, rewritten.objects);
});

t.test("a write for the old key delays the retirement, and is refused after it", async (t) => {
  for (const write of sealedWrites(resealed, "b", old.seal)) {
    const retire = command({ kind: "retire", ...at(resealed) });
    t.match(describeOutcome(applyAll([write], resealed), retire), /^stale/, write.kind);
    t.match(describeOutcome(retired, write), /^stale: The cluster key was rotated/, write.kind);
  }
  t.match(describeOutcome(retired, putToken("late")), /^stale/);
});

t.test("a damaged secret does not hold up a rotation, but a missing key does", async (t) => {
  const damaged = replaceSealedKeys(activated, () => "AAAA");
  t.strictSame(listKeysToReseal(after(damaged, resealStep(damaged))), []);
  const entry = { kind: "secret", name: "a", key: "AAAA" } as const;
  t.throws(() => resealEntry(entry, fresh.root, { keys: [fresh.held], logger: silentLogger }), {
    code: "no_cluster_key",
  });
});

t.test("starting again changes nothing, and a step for a replaced key is refused", async (t) => {
  t.equal(after(activated, start).keyring, activated.keyring);
  const replaced = after(added, { kind: "add", ...at(added), root: createKey(2).root, holder: n2 });
  t.match(describeOutcome(replaced, command({ kind: "activate", ...at(added) })), /^stale/);
});

t.test("a new key is used only once a majority has it, whatever the admin agrees to", async (t) => {
  const agreed = after(added, { kind: "consent", ids: [n2, n3] });
  const ready = factsOf(added);
  t.equal(plan(ready), "activate");
  t.equal(plan({ ...ready, log: { ...ready.log, isSettled: false } }), "wait");
  t.equal(plan(factsOf(added, { keyless: [n3] })), "wait");
  t.equal(plan(factsOf(added, { down: [n3] })), "wait");
  t.equal(plan(factsOf(agreed, { down: [n3] })), "activate");
  t.equal(plan(factsOf(agreed, { down: [n2, n3] })), "wait");
  t.equal(
    plan(factsOf(added, { down: [n1], keyless: [n2, n3] })),
    "generate",
    "its holder is lost",
  );
});

t.test(
  "a new leader waits ten seconds for a report of the next key before replacing it",
  async (t) => {
    const unreported = factsOf(added, { keyless: [n1, n2, n3] });
    t.equal(plan({ ...unreported, unchangedForMs: 9_999 }), "wait");
    t.equal(plan({ ...unreported, unchangedForMs: 10_000 }), "generate");
  },
);

t.test("the holders of the first key are all unrecorded at first", async (t) => {
  t.strictSame(listUnrecordedHolders(factsOf(empty)), [n1, n2, n3]);
});

t.test("retirement waits for consent to valid old tokens, and revokes only old ones", async (t) => {
  const state = applyAll(
    [putToken("new", { keyGeneration: 1 }), putToken("expired", { expiresAtMs: 1 })],
    resealed,
  );
  t.strictSame(
    rotationView(factsOf(state)).tokens.map(({ id }) => id),
    ["old"],
  );
  t.equal(plan(factsOf(state)), "wait");
  const agreed = after(state, { kind: "consent", ids: ["old"] });
  t.equal(plan({ ...factsOf(agreed), unchangedForMs: 0 }), "wait", "writes may be in flight");
  t.equal(plan(factsOf(agreed)), "retire");
  t.strictSame([...after(agreed, { kind: "retire", ...at(agreed) }).tokens.keys()], ["new"]);
});

t.test("removing a holder of the new key, also by recovery, calls for another key", async (t) => {
  const removals: Command[] = [
    { kind: "remove_node", nodeId: n1 },
    { kind: "recover", lost: [n1] },
  ];
  for (const state of [added, resealed]) {
    for (const removal of removals) {
      const without = applyAll([removal], state);
      t.equal(plan(factsOf(without)), "generate");
      t.match(describeOutcome(without, command({ kind: "retire", ...at(without) })), /^stale/);
      const add = command({ kind: "add", ...at(without), root: createKey(2).root, holder: n1 });
      t.match(describeOutcome(without, add), /^stale/, "not one that the removed node has made");
    }
    t.equal(applyAll([{ kind: "remove_node", nodeId: n3 }], state).keyring, state.keyring);
  }
});

t.test("what the old key could read is listed until it is set again", async (t) => {
  const list = (state: ClusterState) =>
    rotationView(factsOf(state)).exposed.map(({ kind, name }) => `${kind} ${name}`);
  const permanent = ["https account", "https authority"];
  t.strictSame(list(retired), [
    "Secret default/a",
    "automation nodeHook/default",
    "certificate a",
    ...permanent,
    "https tickets",
    "secret a",
  ]);
  t.strictSame(list(applyAll(sealedWrites(retired, "a", fresh.seal), retired)), permanent);

  const values = [{ kind: "secret", name: "a", version: 1, target: "/a" } as const];
  const specs = [serviceSpec({ template: template({ values }) })];
  const deployed = applyAll([{ kind: "put_services", specs, nowMs: 1 }], retired);
  const changed = applyAll(sealedWrites(deployed, "a", fresh.seal), deployed);
  t.strictSame(list(changed), permanent, "an earlier revision does not count");
  const rollback: Command = {
    kind: "roll_back_service",
    service: serviceKey("shop", "web"),
    nowMs: 2,
  };
  t.strictSame(list(applyAll([rollback], changed)), [...permanent, "secret a"], "until a rollback");
});

t.test(
  "a rotation that has not ended after 15 minutes raises an alert with its cause",
  async (t) => {
    const alert = (facts: ReturnType<typeof factsOf>, minutes: number) =>
      [...detectKeyRotationAlerts({ ...facts, nowMs: minutes * 60_000 })][0]?.cause;
    t.equal(alert(factsOf(resealed), 14), undefined);
    t.match(alert(factsOf(resealed), 16), /consent to revoke 1 token/);
    t.match(alert(factsOf(added, { down: [n3] }), 16), /1 unreachable node/);
    t.equal(alert(factsOf(retired), 16), undefined);
  },
);
