import t from "tap";
import { simSigner } from "../../sim/gossip/signer.ts";
import type { Claim, StateRecord } from "../../src/gossip/index.ts";
import { encodeGossip, maxRecordBytes } from "../../src/gossip/message.ts";
import { recordSigningBytes } from "../../src/gossip/record-table.ts";
import { type NodeId, nodeId, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { failedWithinMs, GossipWorld } from "./gossip-world.ts";

/** Tests that a malicious admitted member can cause only small, temporary damage. */

const memberTopic = "skein/members/1";
const stateTopic = "skein/state/1";
const maxCounter = Number.MAX_SAFE_INTEGER;
const text = (bytes: Uint8Array | undefined) => Buffer.from(bytes ?? []).toString();

function signRecord(
  record: Omit<StateRecord, "signature">,
  { by }: { readonly by: NodeId },
): StateRecord {
  return { ...record, signature: simSigner(by).sign(recordSigningBytes(record)) };
}

class Fixture {
  readonly world: GossipWorld;
  readonly honest: NodeId;
  readonly victim: NodeId;
  readonly attacker: NodeId;

  constructor(world: GossipWorld) {
    this.world = world;
    const [honest, victim, attacker] = world.ids;
    if (honest === undefined || victim === undefined || attacker === undefined) {
      throw new Error("the world needs three nodes");
    }
    [this.honest, this.victim, this.attacker] = [honest, victim, attacker];
  }

  bodyOf(owner: NodeId, observer: NodeId): string {
    return text(this.world.gossip(observer).records.get().get(owner)?.body);
  }

  async publish(topic: string, body: Uint8Array): Promise<void> {
    await this.world.networkOf(this.attacker).publish(topic, body);
    await this.world.clock.advance(50);
  }

  async sendClaims(...claims: Claim[]): Promise<void> {
    await this.publish(memberTopic, encodeGossip({ kind: "claims", claims }));
  }

  /** Returns whether the request succeeded. */
  async request(to: NodeId, protocol: string, body: Uint8Array): Promise<boolean> {
    const { signal } = new AbortController();
    const requests = this.world.networkOf(this.attacker).request(to, protocol, body, { signal });
    const succeeded = requests.then(
      () => true,
      () => false,
    );
    await this.world.clock.advance(2_000);
    return await succeeded;
  }

  async sync(to: NodeId, what: { claims?: Claim[]; records?: StateRecord[] }): Promise<boolean> {
    const sync = { claims: [], digest: [], records: [], ...what };
    return await this.request(to, "/skein/sync/1", encodeGossip(sync));
  }
}

async function createFixture(seed: number): Promise<Fixture> {
  const fixture = new Fixture(new GossipWorld(4, seed));
  const { world } = fixture;
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  world.gossip(fixture.victim).publish(Buffer.from("mine"));
  await world.clock.advance(500);
  return fixture;
}

const falseClaims: readonly (readonly [string, (victim: NodeId) => Claim])[] = (
  ["failed", "left", "suspect", "alive"] as const
).flatMap((status) =>
  [2, 1_000, 2 ** 20, 2 ** 32, maxCounter - 1, maxCounter].map((incarnation) => {
    const falseClaim = (victim: NodeId): Claim => ({ nodeId: victim, status, incarnation });
    return [`${status} of incarnation ${incarnation}`, falseClaim] as const;
  }),
);

t.test("a false claim is corrected quickly and does not affect the member's restart", async (t) => {
  for (const [name, falseClaim] of falseClaims) {
    const fixture = await createFixture(5);
    const { world, victim } = fixture;
    await fixture.sendClaims(falseClaim(victim));
    await fixture.sync(fixture.honest, { claims: [falseClaim(victim)] });
    t.not(await world.until(5_000, () => world.isConverged()), undefined, name);
    world.crash(victim);
    const detectedMs = await world.until(failedWithinMs, () => world.isConverged());
    t.not(detectedMs, undefined, `${name}: its crash is detected`);
    await world.start(victim);
    t.not(await world.until(5_000, () => world.isConverged()), undefined, `${name}: returns`);
  }
});

t.test("false failure claims do not drop the connection to a responsive member", async (t) => {
  const fixture = await createFixture(12);
  const { world, honest, victim } = fixture;
  const { connected } = world.networkOf(honest);
  t.ok(connected.get().has(victim));
  let losses = 0;
  connected.subscribe(() => {
    if (!connected.get().has(victim)) losses += 1;
  });
  let timesFailed = 0;
  const { members } = world.gossip(honest);
  members.subscribe(() => {
    if (members.get().get(victim)?.status === "failed") timesFailed += 1;
  });
  for (let incarnation = 1; incarnation < 10; incarnation += 1) {
    await fixture.sendClaims({ nodeId: victim, status: "failed", incarnation });
  }
  await world.clock.advance(5_000);
  t.ok(timesFailed > 0, "the claims were applied");
  t.equal(losses, 0);
});

t.test("a list of false claims about one member is refuted once", async (t) => {
  const fixture = await createFixture(6);
  const { world, victim } = fixture;
  const claims = Array.from({ length: 300 }, (_, at): Claim => {
    return { nodeId: victim, status: "failed", incarnation: at + 1 };
  });
  const refutations = () =>
    world.trace.filter(
      (line) => line.startsWith(`${victim} publishes`) && line.endsWith(memberTopic),
    ).length;
  const before = refutations();
  await fixture.sendClaims(...claims);
  t.equal(refutations() - before, 1);
  t.not(await world.until(5_000, () => world.isConverged()), undefined);
});

t.test("only the owner can publish its record", async (t) => {
  const fixture = await createFixture(7);
  const { world, victim, honest } = fixture;
  const id = { owner: victim, epoch: 99, version: 99 };
  const record = signRecord({ ...id, body: Buffer.from("forged") }, { by: fixture.attacker });
  await fixture.publish(stateTopic, encodeGossip({ kind: "record", record }));
  await fixture.publish(stateTopic, encodeGossip({ kind: "announce", id }));
  await world.clock.advance(1_000);
  t.equal(fixture.bodyOf(victim, honest), "mine");
});

t.test("every node rejects a record forged in a sync", async (t) => {
  for (const [epoch, version] of [
    [1, 50],
    [99, 1],
    [99, maxCounter],
    [2 ** 20, maxCounter],
    [maxCounter, maxCounter],
  ] as const) {
    const fixture = await createFixture(8);
    const { world, victim, honest, attacker } = fixture;
    const forged = { owner: victim, epoch, version, body: Buffer.from("forged") };
    const own = world.gossip(honest).records.get().get(victim);
    for (const signature of [
      signRecord(forged, { by: attacker }).signature,
      own?.signature ?? new Uint8Array(),
      new Uint8Array(64),
      new Uint8Array(),
    ]) {
      t.ok(await fixture.sync(honest, { records: [{ ...forged, signature }] }));
      for (const observer of world.ids) t.equal(fixture.bodyOf(victim, observer), "mine");
    }
    world.gossip(victim).publish(Buffer.from("mine again"));
    await world.clock.advance(1_000);
    t.equal(fixture.bodyOf(victim, honest), "mine again", `${epoch}.${version}`);
  }
});

t.test("a relaying member cannot alter a signed record", async (t) => {
  const fixture = await createFixture(8);
  const { world, victim, honest } = fixture;
  const own = world.gossip(honest).records.get().get(victim);
  if (own === undefined) throw new Error("the record is missing");
  for (const change of [
    { version: own.version + 1 },
    { epoch: own.epoch + 1 },
    { epoch: own.epoch + 1, body: Buffer.from("forged") },
    { owner: fixture.attacker, epoch: own.epoch + 1 },
  ]) {
    t.ok(await fixture.sync(honest, { records: [{ ...own, ...change }] }));
    t.strictSame(world.gossip(honest).records.get().get(victim), own);
  }
  t.not(
    fixture.bodyOf(fixture.attacker, honest),
    "mine",
    "it cannot be attributed to another node",
  );
});

t.test("a long list of forgeries costs few signature checks", async (t) => {
  const fixture = await createFixture(8);
  const { victim, honest, attacker } = fixture;
  const forgeries = Array.from({ length: 2_000 }, (_, at) =>
    signRecord({ owner: victim, epoch: 50, version: at, body: Uint8Array.of(1) }, { by: attacker }),
  );
  const checked = fixture.world.checkedSignatures;
  t.ok(await fixture.sync(honest, { records: forgeries }));
  t.ok(fixture.world.checkedSignatures - checked < 10);
  t.equal(fixture.bodyOf(victim, honest), "mine");
});

t.test("a member with extreme counters affects only itself", async (t) => {
  const fixture = await createFixture(9);
  const { world, attacker, victim, honest } = fixture;
  const last = { owner: attacker, epoch: maxCounter, version: maxCounter };
  const record = signRecord({ ...last, body: Buffer.from("end") }, { by: attacker });
  await fixture.publish(stateTopic, encodeGossip({ kind: "record", record }));
  await fixture.sendClaims({ nodeId: attacker, status: "alive", incarnation: maxCounter });
  await world.clock.advance(5_000);
  t.equal(fixture.bodyOf(attacker, honest), "end");
  for (const observer of [honest, victim]) {
    t.equal(world.view(honest, observer), "alive");
    t.equal(world.view(victim, observer), "alive");
  }
});

t.test("claims and records of unknown nodes are not stored", async (t) => {
  const fixture = await createFixture(10);
  const { world, honest } = fixture;
  const unknownNodes = Array.from({ length: 5_000 }, (_, at) => nodeId(`outsider-${at}`));
  const claims = unknownNodes.map((node): Claim => {
    return { nodeId: node, status: "alive", incarnation: 1 };
  });
  const records = unknownNodes.slice(0, 1_000).map((owner) => {
    return signRecord({ owner, epoch: 1, version: 1, body: Uint8Array.of(1) }, { by: owner });
  });
  t.ok(await fixture.sync(honest, { claims, records }));
  t.equal(world.gossip(honest).members.get().size, world.ids.length);
  t.equal(world.gossip(honest).records.get().size, world.ids.length);
});

t.test("a flood of announcements causes few syncs", async (t) => {
  const fixture = await createFixture(11);
  const { world, attacker, honest } = fixture;
  const requests = () =>
    world.trace.filter((line) => /\/skein\/(sync|record)\/1$/.test(line)).length;
  const before = requests();
  for (let version = 1; version <= 200; version += 1) {
    const id = { owner: attacker, epoch: 50, version };
    await world.networkOf(attacker).publish(stateTopic, encodeGossip({ kind: "announce", id }));
  }
  await world.clock.advance(1_000);
  const each = (requests() - before) / (world.ids.length - 1);
  t.ok(each >= 1 && each <= 6, `${each} syncs and fetches per member`);
  t.equal(fixture.bodyOf(fixture.victim, honest), "mine");
});

t.test("an oversized local record is dropped and does not break syncs", async (t) => {
  const fixture = await createFixture(12);
  const { world, victim, honest } = fixture;
  world.gossip(victim).publish(new Uint8Array(maxRecordBytes + 1));
  await world.clock.advance(1_000);
  t.equal(fixture.bodyOf(victim, victim), "mine", "the previous record stays");
  world.crash(honest);
  await world.start(honest);
  await world.clock.advance(1_000);
  t.equal(fixture.bodyOf(victim, honest), "mine", "it reaches a restarted node");

  world.gossip(victim).publish(new Uint8Array(maxRecordBytes).fill(7));
  const isFetched = () =>
    world.gossip(honest).records.get().get(victim)?.body.length === maxRecordBytes;
  t.not(await world.until(3_000, isFetched), undefined, "the largest allowed one is fetched");
});

t.test("an oversized record in a sync does not affect the other records", async (t) => {
  const fixture = await createFixture(13);
  const { attacker, victim, honest, world } = fixture;
  const id = { epoch: 9, version: 9 };
  const tooLarge = new Uint8Array(maxRecordBytes + 1);
  const large = signRecord({ owner: victim, ...id, body: tooLarge }, { by: victim });
  const small = signRecord(
    { owner: attacker, ...id, body: Buffer.from("small") },
    { by: attacker },
  );
  t.ok(await fixture.sync(honest, { records: [large, small] }));
  t.equal(fixture.bodyOf(attacker, honest), "small");
  t.equal(fixture.bodyOf(victim, honest), "mine");
  t.ok(world.isConverged());
});

/** Malformed messages that no honest member sends. */
const shapes: readonly unknown[] = [
  null,
  7,
  "claims",
  [],
  {},
  { kind: "claims" },
  { kind: "claims", claims: {} },
  { kind: "claims", claims: [null, 1, "x", []] },
  { kind: "claims", claims: [{ nodeId: "", status: "alive", incarnation: 1 }] },
  { kind: "claims", claims: [{ nodeId: "x".repeat(5_000), status: "alive", incarnation: 1 }] },
  { kind: "claims", claims: [{ nodeId: "node-0", status: "dead", incarnation: 1 }] },
  { kind: "claims", claims: [{ nodeId: "node-0", status: "failed", incarnation: -1 }] },
  { kind: "claims", claims: [{ nodeId: "node-0", status: "failed", incarnation: Number.NaN }] },
  { kind: "claims", claims: [{ nodeId: "node-0", status: "failed", incarnation: 1e308 }] },
  { kind: "claims", claims: [{ nodeId: "__proto__", status: "failed", incarnation: 9 }] },
  { kind: "record", record: { owner: "node-2", epoch: 1, version: 1, body: "text" } },
  { kind: "record", record: { owner: "node-2", epoch: -1, version: 1, body: Uint8Array.of(1) } },
  { kind: "announce", id: { owner: "node-1", epoch: 9, version: 9 } },
  { kind: "unknown", claims: [] },
  { incarnation: -5 },
  { incarnation: 1, about: { nodeId: "node-0", status: "failed", incarnation: Number.NaN } },
  { target: "" },
  { target: "unknown" },
  { target: { toString: "node-0" } },
  { claims: [], digest: [] },
  { claims: [], digest: [{ owner: "node-0", epoch: 1 }], records: [] },
  { claims: [], digest: [], records: new Array(20_000).fill(null) },
  Object.fromEntries(Array.from({ length: 1_000 }, (_, at) => [`field-${at}`, at])),
];

t.test("malformed messages change no state and crash no node", async (t) => {
  const fixture = await createFixture(14);
  const { world, victim, honest } = fixture;
  const random = seededRandom(14);
  const good = encodeGossip({ kind: "claims", claims: [] });
  const garbage = Array.from({ length: 50 }, () =>
    Uint8Array.from({ length: randomBelow(random, 60) }, () => randomBelow(random, 256)),
  );
  const packed = shapes.map((shape) => encodeGossip(shape as Parameters<typeof encodeGossip>[0]));
  const bodies = [...packed, ...garbage, new Uint8Array(), good.subarray(0, 3)];
  const before = world.sent;
  for (const body of bodies) {
    if (body.byteLength <= 16 * 1024) {
      await fixture.publish(memberTopic, body);
      await fixture.publish(stateTopic, body);
    }
    for (const name of ["ping", "indirect-ping", "sync"]) {
      await fixture.request(honest, `/skein/${name}/1`, body);
    }
  }
  t.ok(world.isConverged());
  t.equal(fixture.bodyOf(victim, honest), "mine");
  t.strictSame([...world.gossip(honest).members.get().keys()].sort(), [...world.ids].sort());
  const seconds = bodies.length * 6;
  t.ok((world.sent - before) / world.ids.length / seconds < 20, "they cause little traffic");
});

t.test("repeated false suspicions never get a running member marked failed", async (t) => {
  const fixture = await createFixture(15);
  const { world, honest, victim } = fixture;
  for (let round = 0; round < 60; round += 1) {
    const incarnation = 1 + (round % 5);
    await fixture.sendClaims({ nodeId: victim, status: "suspect", incarnation });
    await fixture.sendClaims({ nodeId: honest, status: "suspect", incarnation });
    await world.clock.advance(150);
  }
  const falsePositives = world.watchFalsePositives();
  await world.clock.advance(failedWithinMs);
  t.strictSame(falsePositives, []);
  t.ok(world.isConverged());
});
