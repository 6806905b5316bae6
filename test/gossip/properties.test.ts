import t from "tap";
import { gossipTimings } from "../../src/gossip/index.ts";
import {
  type Claim,
  isPlausible,
  type MemberStatus,
  MemberTable,
  selectWinningClaims,
  supersedes,
  suspicionTimeoutMs,
} from "../../src/gossip/member-table.ts";
import {
  decodeGossipMessage,
  decodePing,
  decodeSync,
  encodeGossip,
  maxRecordBytes,
} from "../../src/gossip/message.ts";
import { OwnRecordId } from "../../src/gossip/own-record-id.ts";
import { isNewerRecord, RecordTable, type StateRecord } from "../../src/gossip/record-table.ts";
import { selectWatchTargets } from "../../src/gossip/watch-ring.ts";
import { nodeId, type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { matchWhole } from "../match-whole.ts";

/** Table and property tests of gossip's pure functions, with fixed seeds. */

const [self, other, third] = [nodeId("self"), nodeId("other"), nodeId("third")];
const statuses: readonly MemberStatus[] = ["alive", "suspect", "failed", "left"];
const bounds = { minMs: 4_000, maxMs: 8_000, goneMs: 1_500 };

function claim(status: MemberStatus, incarnation: number, node = other): Claim {
  return { nodeId: node, status, incarnation };
}

function newTable(): MemberTable {
  return new MemberTable({ self, incarnation: 1, nowMs: 0, saveIncarnation: () => undefined });
}

function shuffle<T>(random: Random, items: readonly T[]): readonly T[] {
  const rest = [...items];
  return items.flatMap(() => rest.splice(randomBelow(random, rest.length), 1));
}

function randomClaim(random: Random): Claim {
  return claim(statuses[randomBelow(random, 4)] ?? "alive", randomBelow(random, 4));
}

/** Applies a claim as the runner does: a suspicion is attributed to its sender. */
function applyClaim(table: MemberTable, each: Claim): void {
  if (each.status === "suspect") {
    const { incarnation } = each;
    table.suspect(each.nodeId, third, 1, { incarnation });
  } else table.applyClaim(each, 1);
}

t.test("suspicions and claims converge on one status in any order", (t) => {
  const random = seededRandom(21);
  const differing: string[] = [];
  for (let round = 0; round < 500; round += 1) {
    const claims = Array.from({ length: 8 }, () => randomClaim(random));
    const results = [claims, shuffle(random, claims), [...claims, ...claims]].map((order) => {
      const table = newTable();
      for (const each of order) applyClaim(table, each);
      const { status, incarnation } = table.get(other) ?? {};
      return JSON.stringify({ status, incarnation });
    });
    if (new Set(results).size !== 1) differing.push(JSON.stringify([claims, results]));
  }
  t.strictSame(differing, []);
  t.end();
});

t.test("supersedes is a strict total order", (t) => {
  const all = [0, 1, 2].flatMap((at) => statuses.map((status) => claim(status, at)));
  for (const a of all) {
    for (const b of all) {
      if (a !== b && supersedes(a, b) === supersedes(b, a)) t.fail(JSON.stringify([a, b]));
      for (const c of all) {
        const isCycle = supersedes(a, b) && supersedes(b, c) && !supersedes(a, c);
        if (isCycle) t.fail(JSON.stringify([a, b, c]));
      }
    }
    t.notOk(supersedes(a, a), JSON.stringify(a));
  }
  t.end();
});

for (const [known, suspectedIncarnation, expected] of [
  [claim("alive", 3), 3, claim("suspect", 3)],
  [claim("alive", 3), 5, claim("suspect", 5)],
  [claim("alive", 3), 2, claim("alive", 3)],
  [claim("failed", 3), 3, claim("failed", 3)],
  [claim("failed", 3), 5, claim("suspect", 5)],
  [claim("left", 3), 3, claim("left", 3)],
  [claim("left", 3), 4, claim("suspect", 4)],
] as const) {
  t.test(
    `a suspicion at incarnation ${suspectedIncarnation} is merged with ${known.status} at ${known.incarnation}`,
    (t) => {
      const table = newTable();
      table.applyClaim(known, 0);
      table.suspect(other, third, 1, { incarnation: suspectedIncarnation });
      t.match(table.get(other), expected);
      t.end();
    },
  );
}

t.test("confirmations count for their own incarnation only", (t) => {
  const table = newTable();
  for (const node of ["a", "b", "c"]) table.applyClaim(claim("alive", 1, nodeId(node)), 0);
  table.applyClaim(claim("alive", 1), 0);
  for (const by of ["a", "b", "c"]) {
    table.suspect(other, nodeId(by), 1_000, { incarnation: 1 });
  }
  table.suspect(other, nodeId("a"), 2_000, { incarnation: 2 });
  t.equal(table.get(other)?.suspectedBy.size, 1);
  t.strictSame(table.expire(9_999, bounds), [], "the timeout restarts with one accuser");
  matchWhole(t, table.expire(10_000, bounds), [claim("failed", 2)]);
  t.end();
});

t.test("a suspicion without an accuser expires like an unconfirmed one", (t) => {
  t.equal(suspicionTimeoutMs(-1, bounds), bounds.maxMs);
  const table = newTable();
  for (const node of ["a", "b", "c"]) table.applyClaim(claim("alive", 1, nodeId(node)), 0);
  table.applyClaim(claim("suspect", 1), 0);
  matchWhole(t, table.expire(bounds.maxMs, bounds), [claim("failed", 1)]);
  t.end();
});

t.test(
  "isPlausible limits incarnation jumps by third parties, but not by the member itself",
  (t) => {
    const far = Number.MAX_SAFE_INTEGER;
    for (const [from, incarnation, known, expected] of [
      [other, far, 0, true],
      [third, far, 0, false],
      [undefined, far, 0, false],
      [third, 1_000, 0, true],
      [third, 0, 1_000, true],
      [third, far, far - 1, true],
    ] as const) {
      t.equal(isPlausible({ about: other, from, incarnation }, known), expected);
    }
    t.end();
  },
);

t.test("only the winning claim about each member is selected", (t) => {
  const random = seededRandom(31);
  for (let round = 0; round < 100; round += 1) {
    const claims = Array.from({ length: 10 }, () => randomClaim(random));
    const [winner, ...more] = selectWinningClaims([...claims, claim("alive", 9, third)]);
    t.equal(more.length, 1);
    if (winner === undefined || claims.some((each) => supersedes(each, winner))) {
      t.fail(JSON.stringify(claims));
    }
  }
  t.strictSame(selectWinningClaims([]), []);
  t.end();
});

const signature = new Uint8Array(64);

t.test("record tables converge despite reordering and duplication", (t) => {
  const random = seededRandom(41);
  for (let round = 0; round < 100; round += 1) {
    const records: readonly StateRecord[] = Array.from({ length: 12 }, () => {
      const [epoch, version] = [randomBelow(random, 3), randomBelow(random, 4)];
      const owner = nodeId(`n${randomBelow(random, 3)}`);
      return { owner, epoch, version, body: Uint8Array.of(epoch, version), signature };
    });
    const digests = [records, shuffle(random, records), [...records, ...records]].map((order) => {
      const table = new RecordTable();
      for (const record of order) table.put(record);
      return table.digest().toSorted((a, b) => (a.owner < b.owner ? -1 : 1));
    });
    t.strictSame(digests[1], digests[0]);
    t.strictSame(digests[2], digests[0]);
  }
  t.end();
});

t.test("two record tables are equal after exchanging their newer records", (t) => {
  const random = seededRandom(42);
  const tables = [new RecordTable(), new RecordTable()] as const;
  for (let at = 0; at < 60; at += 1) {
    const owner = nodeId(`n${randomBelow(random, 8)}`);
    const [epoch, version] = [randomBelow(random, 3), randomBelow(random, 9)];
    tables[at % 2 === 0 ? 0 : 1].put({ owner, epoch, version, body: new Uint8Array(), signature });
  }
  const [left, right] = tables;
  const [forLeft, forRight] = [right.newerThan(left.digest()), left.newerThan(right.digest())];
  t.ok(forLeft.length > 0 && forRight.length > 0);
  for (const record of forLeft) left.put(record);
  for (const record of forRight) right.put(record);
  t.strictSame(left.newerThan(right.digest()), []);
  t.strictSame(right.newerThan(left.digest()), []);
  t.end();
});

t.test("OwnRecordId issues ids above any that a peer holds", (t) => {
  const ids = new OwnRecordId(self, 3);
  t.strictSame(ids.next(), { owner: self, epoch: 3, version: 1 });
  for (const [epoch, version, isAbove] of [
    [2, 99, false],
    [3, 1, false],
    [3, 7, true],
    [3, 6, false],
    [5, 2, true],
    [5, Number.MAX_SAFE_INTEGER, true],
  ] as const) {
    t.equal(ids.advanceTo({ owner: self, epoch, version }), isAbove, `${epoch}.${version}`);
    const next = ids.next();
    t.ok(isNewerRecord(next, { owner: self, epoch, version }));
    t.ok(Number.isSafeInteger(next.version) && Number.isSafeInteger(next.epoch));
  }
  t.end();
});

t.test("the watch ring does not depend on member order", (t) => {
  const nodes = Array.from({ length: 12 }, (_, at) => nodeId(`node-${at}`));
  const random = seededRandom(51);
  for (const node of nodes) {
    t.strictSame(selectWatchTargets(node, shuffle(random, nodes)), selectWatchTargets(node, nodes));
  }
  const [alone] = nodes;
  t.strictSame(selectWatchTargets(alone ?? self, []), []);
  t.strictSame(selectWatchTargets(self, [other, other, self]), [other], "duplicates count once");
  t.end();
});

t.test("removing a member changes only the targets of its watchers", (t) => {
  const nodes = Array.from({ length: 40 }, (_, at) => nodeId(`node-${at}`));
  for (const gone of nodes) {
    const rest = nodes.filter((node) => node !== gone);
    const changed = rest.filter(
      (node) => selectWatchTargets(node, rest).join() !== selectWatchTargets(node, nodes).join(),
    );
    t.equal(changed.length, 3, `without ${gone}`);
  }
  t.end();
});

for (const [name, timing] of Object.entries(gossipTimings)) {
  t.test(`the timeouts of the ${name} preset are consistent`, (t) => {
    const { recentContactIntervals, ...durations } = timing;
    for (const [what, value] of Object.entries(durations)) {
      t.ok(Number.isInteger(value) && value > 0, what);
    }
    const longestPauseMs = Math.ceil(recentContactIntervals) * timing.pingIntervalMs;
    t.ok(timing.silenceMs > longestPauseMs, "a skipped ping causes no probe");
    t.ok(timing.helperPingTimeoutMs < timing.indirectTimeoutMs, "a helper's nack arrives in time");
    t.ok(timing.silenceMs > timing.pingIntervalMs, "one ping has to be missed");
    t.ok(timing.suspicionMinMs < timing.suspicionMaxMs, "confirmations shorten a suspicion");
    const refutedMs = timing.pingIntervalMs + timing.pingTimeoutMs;
    t.ok(timing.suspicionMinMs > refutedMs, "a suspect has time to refute");
    t.ok(
      timing.syncIntervalMs > timing.suspicionMaxMs,
      "anti-entropy is slower than failure detection",
    );
    t.end();
  });
}

t.test("messages with invalid counters are rejected", (t) => {
  const bad = [-1, 0.5, Number.NaN, Infinity, 2 ** 53, 1e300, 2n ** 60n, "1", null, [1], undefined];
  // A peer can send anything, so bypass the types.
  const pack = (value: unknown) => encodeGossip(value as Parameters<typeof encodeGossip>[0]);
  for (const value of bad) {
    const name = typeof value === "bigint" ? `${value}n` : JSON.stringify(value ?? String(value));
    const message = { kind: "claims", claims: [{ ...claim("failed", 1), incarnation: value }] };
    t.equal(decodeGossipMessage(pack(message)), undefined, `incarnation ${name}`);
    for (const field of ["epoch", "version"]) {
      const id = { owner: other, epoch: 1, version: 1, [field]: value };
      t.equal(decodeGossipMessage(pack({ kind: "announce", id })), undefined, `${field} ${name}`);
    }
    t.throws(() => decodePing(pack({ incarnation: value })), `ping ${name}`);
  }
  t.end();
});

t.test("decodeSync drops an oversized record and keeps the others", (t) => {
  const record = { owner: other, epoch: 1, version: 1, signature };
  const claims = [claim("alive", 4)];
  const sync = decodeSync(
    encodeGossip({
      claims,
      digest: [],
      records: [
        { ...record, body: new Uint8Array(maxRecordBytes + 1) },
        { ...record, owner: third, body: new Uint8Array(maxRecordBytes) },
        { ...record, owner: third, body: new Uint8Array(), signature: new Uint8Array(65) },
      ],
    }),
  );
  t.strictSame(sync.claims, claims);
  t.strictSame(
    sync.records.map(({ owner }) => owner),
    [third],
  );
  t.end();
});
