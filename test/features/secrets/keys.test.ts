import { generateKeyPairSync } from "node:crypto";
import { join } from "node:path";
import t, { type Test } from "tap";
import {
  openEnvelope,
  resealKey,
  sealEnvelope,
} from "../../../src/features/secrets/io/envelope.ts";
import { GrantedKeys } from "../../../src/features/secrets/io/granted-keys.ts";
import { KeyService } from "../../../src/features/secrets/io/key-service.ts";
import { Cell, nodeId, silentLogger, taskId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { ClusterState, Task } from "../../../src/model/state/index.ts";
import { activeGeneration } from "../../../src/model/state/keys/keyring.ts";
import { dataKeyId, formatResealedKey } from "../../../src/model/state/keys/sealed-key.ts";
import { replaceSealedKeys } from "../../../src/model/state/keys/sealed-state.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { put, stateAfter, web } from "../../model/state/states.ts";

const db = { kind: "secret", name: "db" } as const;
const plain = Buffer.from("hunter2");
const options = { signal: new AbortController().signal };

function keyPair() {
  const { d = "", x = "" } = generateKeyPairSync("ed25519").privateKey.export({ format: "jwk" });
  return { seed: Buffer.from(d, "base64url"), publicKey: Buffer.from(x, "base64url") };
}
function rootOf(generation: number, { publicKey }: ReturnType<typeof keyPair>) {
  return { generation, clusterPublicKey: publicKey.toString("base64url"), caPem: "" };
}
const cluster = keyPair();
const rotated = keyPair();
const keys = { n1: keyPair(), n2: keyPair(), n3: keyPair() };
const envelope = sealEnvelope(db, plain, cluster.publicKey);

/** A state with one task on n2 that uses the secret. */
function stateWithTask(desired: Task["desired"]): ClusterState {
  const state = stateAfter(
    { kind: "put_value", value: db, version: 1, body: { kind: "sealed", ...envelope }, nowMs: 1 },
    put({ template: template({ values: [{ ...db, version: 1, target: "/db" }] }) }),
  );
  const placement = { service: web, slot: 1, revision: 1, nodeId: nodeId("n2") };
  const task = { id: taskId("t"), ...placement, desired, reason: "", createdAtMs: 1 };
  return { ...state, tasks: new Map([[task.id, task]]) };
}

/** Starts nodes of a cluster with two voters: n1, and one that is down. */
function members(t: Test, directory = shortDirectory(t)) {
  const hub = createMemoryNetwork();
  return (name: keyof typeof keys) => {
    const state = new Cell(stateWithTask("running"));
    const grants = new GrantedKeys(join(directory, name), silentLogger);
    const keyService = new KeyService({
      clock: systemClock,
      network: hub.join(nodeId(name)),
      state,
      voters: () => ["gone", "n1"].map(nodeId),
      grants,
      ownSeed: keys[name].seed,
      publicKeyOf: (node) => keys[node as string as typeof name].publicKey,
      activeRoot: () => state.get().keyring?.active ?? rootOf(0, cluster),
      clusterSeed: (generation) => {
        const isHeld = name === "n1" && generation === activeGeneration(state.get());
        return isHeld ? [cluster, rotated][generation]?.seed : undefined;
      },
    });
    return { state, grants, keyService, open: () => keyService.open(db, envelope, options) };
  };
}

t.test("an envelope round-trips any bytes, and opens only with its key and name", async (t) => {
  const close = (bytes: Uint8Array) => sealEnvelope(db, bytes, cluster.publicKey);
  for (const length of [0, 1, 127, 128, 129]) {
    const bytes = Buffer.alloc(length, Uint8Array.of(0x80, 0));
    t.same(openEnvelope(db, close(bytes), cluster.seed), bytes);
  }
  t.throws(() => openEnvelope(db, envelope, keys.n2.seed));
  t.throws(() => openEnvelope({ ...db, name: "other" }, envelope, cluster.seed));
  t.throws(() => openEnvelope(db, { ...envelope, box: close(plain).box }, cluster.seed));
  t.equal(close(Buffer.alloc(100)).box.length, envelope.box.length, "it hides their length");
});

t.test("a voter grants a key only to a node whose task uses the secret", async (t) => {
  const start = members(t);
  const [voter, user, other] = [start("n1"), start("n2"), start("n3")];
  await t.rejects(other.open(), { message: /No task on n3 uses it/ });
  t.throws(() => other.keyService.sealFor(keys.n3.publicKey, db, envelope), { code: "forbidden" });
  t.ok(await other.keyService.matches(db, { envelope, plain }, options));
  t.notOk(await other.keyService.matches(db, { envelope, plain: Buffer.from("hunter3") }, options));
  voter.state.set(stateWithTask("stopped"));
  await t.rejects(user.open(), { message: /No task on n2/ }, "the voter's own state decides");
  voter.state.set(stateWithTask("running"));
  t.same(await user.open(), plain);
});

t.test("a node keeps a granted key across restarts, until its task is stopped", async (t) => {
  const directory = shortDirectory(t);
  const start = members(t, directory);
  start("n1");
  await start("n2").open();
  const alone = () => members(t, directory)("n2");
  for (const state of [stateAfter(), stateWithTask("running")])
    alone().grants.prune(state, nodeId("n2"));
  t.same(await alone().open(), plain);
  alone().grants.prune(stateWithTask("stopped"), nodeId("n2"));
  await t.rejects(alone().open(), { code: "no_quorum" });
});

const resealed = resealKey(db, envelope.key, { seed: cluster.seed, publicKey: rotated.publicKey });
const resealedEnvelope = {
  ...envelope,
  key: formatResealedKey(resealed, 1, dataKeyId(envelope.key)),
};
const afterRotation = {
  ...replaceSealedKeys(stateWithTask("running"), () => resealedEnvelope.key),
  keyring: { active: rootOf(1, rotated), previous: [], lastGeneration: 1, version: 1 },
};

t.test("a granted key outlasts a rotation, so a reboot still needs no voter", async (t) => {
  const directory = shortDirectory(t);
  const start = members(t, directory);
  start("n1");
  const user = start("n2");
  await user.open();
  user.grants.prune(afterRotation, nodeId("n2"));
  const rebooted = members(t, directory)("n2");
  t.same(await rebooted.keyService.open(db, resealedEnvelope, options), plain);
});

t.test("an envelope that was read before a rotation opens after it", async (t) => {
  const start = members(t);
  const voter = start("n1");
  voter.state.set(afterRotation);
  t.same(voter.keyService.openAsVoter(db, envelope), plain);
  t.same(await start("n2").open(), plain, "on a node that lags");
  await t.rejects(start("n3").open(), { message: /No task on n3 uses it/ });
  const fresh = voter.keyService.seal(db, plain);
  t.same(voter.keyService.openAsVoter(db, fresh), plain);
  t.throws(() => openEnvelope(db, fresh, cluster.seed), "the old key opens no new value");
});
