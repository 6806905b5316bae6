import t from "tap";
import {
  type Claim,
  type MemberStatus,
  MemberTable,
  supersedes,
  suspicionTimeoutMs,
  toClaim,
} from "../../src/gossip/member-table.ts";
import {
  RecordTable,
  recordSigningBytes,
  selectNewestRecords,
} from "../../src/gossip/record-table.ts";
import { selectWatchTargets } from "../../src/gossip/watch-ring.ts";
import { nodeId, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { matchWhole } from "../match-whole.ts";
import { formatRecordId, record } from "./scripted-peers.ts";

const [self, other] = [nodeId("self"), nodeId("other")];
const statuses: readonly MemberStatus[] = ["alive", "suspect", "failed", "left"];

const bounds = { minMs: 4_000, maxMs: 8_000, goneMs: 1_500 };

function claim(status: MemberStatus, incarnation: number, node = other): Claim {
  return { nodeId: node, status, incarnation };
}

function createTable(incarnation = 5) {
  const saved: number[] = [];
  const saveIncarnation = (value: number) => saved.push(value);
  const table = new MemberTable({ self, incarnation, nowMs: 0, saveIncarnation });
  return { table, saved };
}

t.test("a claim replaces another by incarnation, then by the worse status", (t) => {
  const cases: readonly (readonly [Claim, Claim | undefined, boolean])[] = [
    [claim("alive", 0), undefined, true],
    [claim("alive", 2), claim("failed", 1), true],
    [claim("failed", 1), claim("alive", 2), false],
    [claim("alive", 1), claim("suspect", 1), false],
    [claim("suspect", 1), claim("alive", 1), true],
    [claim("failed", 1), claim("suspect", 1), true],
    [claim("left", 1), claim("failed", 1), true],
    [claim("alive", 1), claim("alive", 1), false],
  ];
  for (const [fresh, known, expected] of cases) {
    t.equal(supersedes(fresh, known), expected, JSON.stringify([fresh, known]));
  }
  t.end();
});

t.test("claims converge despite reordering and duplication", (t) => {
  const random = seededRandom(11);
  for (let round = 0; round < 200; round += 1) {
    const claims = Array.from({ length: 8 }, () =>
      claim(statuses[randomBelow(random, 4)] ?? "alive", randomBelow(random, 4)),
    );
    const orders = [
      claims,
      claims.toReversed(),
      [...claims, ...claims].toSorted(() => random.next() - 0.5),
    ];
    const results = orders.map((order) => {
      const { table } = createTable();
      for (const each of order) table.applyClaim(each, 1);
      const entry = table.get(other);
      return [entry?.status, entry?.incarnation];
    });
    t.strictSame(results[1], results[0]);
    t.strictSame(results[2], results[0]);
  }
  t.end();
});

t.test("each confirmation shortens a suspicion, within its bounds", (t) => {
  const timeouts = [0, 1, 2, 3].map((confirmations) => suspicionTimeoutMs(confirmations, bounds));
  t.equal(timeouts[0], 8_000);
  t.ok((timeouts[1] ?? 0) < 8_000 && (timeouts[1] ?? 0) > 4_000);
  t.strictSame(timeouts.slice(2), [4_000, 4_000]);
  t.end();
});

for (const [members, by, timeoutMs] of [
  [2, 1, 4_000],
  [3, 1, 8_000],
  [3, 2, 4_000],
  [4, 2, 8_000 - 4_000 * (Math.log(2) / Math.log(3))],
  [4, 3, 4_000],
] as const) {
  t.test(
    `with ${members} members and ${by} accusers, a suspect fails after ${Math.round(timeoutMs)} ms`,
    (t) => {
      const { table } = createTable();
      const others = ["b", "c"].slice(0, members - 2).map((name) => nodeId(name));
      for (const node of [other, ...others]) table.applyClaim(claim("alive", 1, node), 0);
      for (const node of [self, ...others].slice(0, by)) table.suspect(other, node, 1_000);
      t.strictSame(table.expire(1_000 + timeoutMs - 1, bounds), []);
      matchWhole(t, table.expire(1_000 + timeoutMs + 1, bounds), [{ status: "failed" }]);
      t.end();
    },
  );
}

t.test("a suspicion is short if the process has exited, even if that is learned later", (t) => {
  for (const isLearnedLater of [false, true]) {
    const { table } = createTable();
    for (const node of [other, nodeId("b"), nodeId("c")])
      table.applyClaim(claim("alive", 1, node), 0);
    if (isLearnedLater) table.suspect(other, self, 1_000);
    const broadcast = table.suspect(other, self, 1_000, { isGone: true });
    t.equal(broadcast === undefined, isLearnedLater, "a suspicion is broadcast only once");
    t.strictSame(table.expire(2_499, bounds), []);
    const failed = table.expire(2_500, bounds);
    matchWhole(t, failed, [{ status: "failed", isGone: true }]);
    const elsewhere = createTable().table;
    for (const each of failed) elsewhere.applyClaim(each, 0);
    t.equal(elsewhere.get(other)?.isGone, true, "isGone propagates");
    elsewhere.recordContact(other, 2, 1);
    t.equal(elsewhere.get(other)?.isGone, false, "it clears when the member returns");
  }
  const { table } = createTable();
  for (const node of [other, nodeId("b"), nodeId("c")])
    table.applyClaim(claim("alive", 1, node), 0);
  table.suspect(other, self, 1_000, { isGone: true });
  table.recordContact(other, 2, 1_100);
  table.suspect(other, self, 2_000);
  t.strictSame(table.expire(9_999, bounds), [], "the next incarnation gets the full timeout");
  t.notOk(table.expire(10_000, bounds)[0]?.isGone, "it is not marked gone");
  t.end();
});

t.test("claims and records of a removed member are ignored", (t) => {
  const { table } = createTable();
  table.applyClaim(claim("alive", 1), 0);
  table.keepOnly(new Set([self]));
  const records = new RecordTable();
  records.keepOnly(new Set([self]));
  t.equal(table.applyClaim(claim("alive", 9), 1), undefined);
  t.equal(table.suspect(other, self, 1), undefined);
  t.equal(table.recordContact(other, 9, 1), undefined);
  const [body, signature] = [Uint8Array.of(1), Uint8Array.of(2)];
  t.equal(records.put({ owner: other, epoch: 1, version: 1, body, signature }), false);
  t.equal(table.get(other), undefined);
  table.keepOnly(new Set([self, other]));
  t.match(
    table.applyClaim(claim("alive", 1), 2),
    { status: "alive" },
    "until it is admitted again",
  );
  t.end();
});

t.test("a suspicion is cleared only if all of its accusers were removed", (t) => {
  const { table } = createTable();
  const [removed, staying] = [nodeId("removed"), nodeId("staying")];
  const accused = [nodeId("a"), nodeId("b")] as const;
  for (const node of [removed, staying, ...accused]) table.applyClaim(claim("alive", 1, node), 0);
  for (const node of accused) table.suspect(node, removed, 1_000);
  table.suspect(accused[1], staying, 1_000);
  table.clearOrphanedSuspicions(1_500);
  t.equal(table.get(accused[0])?.status, "suspect", "as long as its accuser is a member");
  table.keepOnly(new Set([self, staying, ...accused]));
  table.clearOrphanedSuspicions(2_000);
  t.match(table.get(accused[0]), { status: "alive", incarnation: 1, sinceMs: 2_000 });
  t.match(table.get(accused[1]), { status: "suspect", sinceMs: 1_000 });
  t.end();
});

t.test("a suspect fails after the timeout unless it refutes", (t) => {
  const { table } = createTable();
  for (const node of [other, nodeId("b"), nodeId("c")])
    table.applyClaim(claim("alive", 1, node), 0);
  t.match(table.suspect(other, self, 1_000), { status: "suspect", incarnation: 1 });
  t.equal(table.suspect(other, self, 1_500), undefined, "a repeated suspicion is not broadcast");
  t.strictSame(table.expire(8_999, bounds), []);
  matchWhole(t, table.expire(9_000, bounds), [{ status: "failed", incarnation: 1 }]);
  t.equal(table.suspect(other, self, 9_500), undefined, "a failed member is not suspected");
  t.equal(
    table.applyClaim(claim("alive", 1), 9_600),
    undefined,
    "a stale claim does not revive it",
  );
  table.recordContact(other, 2, 9_700);
  t.equal(table.get(other)?.status, "alive", "contact at a higher incarnation does");

  table.suspect(other, self, 10_000);
  table.suspect(other, nodeId("b"), 10_100);
  table.suspect(other, nodeId("c"), 10_200);
  matchWhole(
    t,
    table.expire(14_000, bounds),
    [{ status: "failed" }],
    "three accusers shorten the timeout",
  );
  t.end();
});

t.test("a false claim about this node is refuted with a higher, persisted incarnation", (t) => {
  const { table, saved } = createTable(5);
  t.equal(
    table.applyClaim(claim("failed", 4, self), 1),
    undefined,
    "an older incarnation is ignored",
  );
  t.match(table.applyClaim(claim("suspect", 5, self), 1), { status: "alive", incarnation: 6 });
  t.match(table.applyClaim(claim("failed", 9, self), 2), { status: "alive", incarnation: 10 });
  t.strictSame(saved, [6, 10]);
  t.equal(table.applyClaim(claim("alive", 12, self), 3), undefined);
  table.leave(4);
  t.equal(
    table.applyClaim(claim("suspect", 20, self), 5),
    undefined,
    "a node that has left does not refute",
  );
  t.end();
});

t.test("keepOnly forgets unadmitted members, but never this node", (t) => {
  const { table } = createTable();
  table.applyClaim(claim("alive", 1), 0);
  t.equal(table.keepOnly(new Set([other])), false);
  t.equal(table.keepOnly(new Set()), true);
  t.strictSame(
    table.entries().map(({ nodeId: node }) => node),
    [self],
  );
  t.end();
});

t.test("the newest record of each owner wins, by epoch and version, never by order", (t) => {
  const makeRecord = (epoch: number, version: number, owner = other) =>
    record(owner, { epoch, version });
  const table = new RecordTable();
  t.equal(table.put(makeRecord(1, 9)), true);
  t.equal(table.put(makeRecord(1, 9)), false);
  t.equal(table.put(makeRecord(1, 8)), false);
  t.equal(table.put(makeRecord(2, 1)), true, "a higher epoch wins");
  t.equal(table.put(makeRecord(1, 99)), false);
  table.put(makeRecord(1, 1, self));
  t.strictSame(table.newerThan([{ owner: other, epoch: 2, version: 1 }]), [makeRecord(1, 1, self)]);
  t.strictSame(table.newerThan(table.digest()), []);
  t.equal(table.keepOnly(new Set([self, other])), false);
  t.equal(table.keepOnly(new Set([self])), true);
  t.strictSame([...table.records.keys()], [self]);
  t.end();
});

t.test("every member has the same number of watchers, and a new member changes few", (t) => {
  for (const count of [1, 2, 3, 4, 10, 100]) {
    const nodes = Array.from({ length: count }, (_, number) => nodeId(`node-${number}`));
    const watchers = new Map(nodes.map((node) => [node, 0]));
    for (const node of nodes) {
      const watched = selectWatchTargets(node, nodes);
      t.notOk(watched.includes(node), "no member watches itself");
      for (const each of watched) watchers.set(each, (watchers.get(each) ?? 0) + 1);
    }
    t.strictSame(new Set(watchers.values()), new Set([Math.min(3, count - 1)]), `${count} nodes`);
  }
  const nodes = Array.from({ length: 50 }, (_, number) => nodeId(`node-${number}`));
  const changed = nodes.filter((node) => {
    const before = selectWatchTargets(node, nodes);
    const after = selectWatchTargets(node, [...nodes, nodeId("newcomer")]);
    return before.some((each) => !after.includes(each));
  });
  t.equal(changed.length, 3, "only its three watchers change targets");
  t.end();
});

t.test("the ring order is fixed, since all versions must agree on it", async (t) => {
  // By FNV-1a: d e10c2473, a e40c292c, c e60c2c52, b e70c2de5, foobar bf9cf968.
  t.strictSame(selectWatchTargets(nodeId("c"), ["a", "b", "d", "foobar"].map(nodeId)), [
    "b",
    "foobar",
    "d",
  ]);
  const colliding = ["costarring", "liquid"].map(nodeId);
  for (const named of [colliding, colliding.toReversed()]) {
    t.strictSame(selectWatchTargets(self, named), colliding, "colliding hashes are ordered by id");
  }
});

t.test("a signature covers the owner, epoch, version and body", async (t) => {
  const bytes = recordSigningBytes({
    owner: other,
    epoch: 2,
    version: 3,
    body: Buffer.from("body"),
  });
  t.equal(bytes.toString(), "skein-record 1\nother\n2\n3\nbody");
});

t.test("only the newest record of each owner is selected", async (t) => {
  const records = [...[1, 3, 2].map((version) => record(other, { version })), record(self)];
  t.strictSame(selectNewestRecords(records).map(formatRecordId), ["other 1.3", "self 1.1"]);
});

t.test("isGone is sent and accepted only with the failed status", async (t) => {
  for (const status of statuses) {
    for (const isGone of [true, false, undefined]) {
      const received = { ...claim(status, 1), isGone };
      const counts = status === "failed" && isGone === true;
      t.strictSame(toClaim(received), counts ? received : claim(status, 1));
      const { table } = createTable();
      table.applyClaim(received, 0);
      t.equal(table.get(other)?.isGone, counts);
    }
  }
});

t.test("the snapshot is replaced with each change, but not when it is repeated", async (t) => {
  const { table } = createTable();
  for (const change of [
    () => table.recordContact(other, 1, 0),
    () => table.recordContact(other, 2, 0),
    () => table.suspect(other, self, 0),
    () => table.suspect(other, self, 0, { isGone: true }),
    () => table.expire(bounds.goneMs, bounds),
    () => table.keepOnly(new Set()),
  ]) {
    const before = table.byNode;
    change();
    const after = table.byNode;
    change();
    table.clearOrphanedSuspicions(0);
    t.ok(after !== before && table.byNode === after, String(change));
  }
});

t.test("sinceMs changes with the status, not with the incarnation", async (t) => {
  const { table } = createTable();
  const since = [claim("alive", 1), claim("alive", 2), claim("left", 2)].map((each, at) => {
    table.applyClaim(each, 10 + at);
    return table.get(other)?.sinceMs;
  });
  t.strictSame(since, [10, 10, 12]);
});

t.test("with isGoneOnly, only suspicions of exited members expire", async (t) => {
  const { table } = createTable();
  const silent = nodeId("silent");
  table.suspect(silent, self, 0);
  table.suspect(other, self, 0, { isGone: true });
  table.suspect(other, silent, 0);
  const expire = (isGoneOnly: boolean) => table.expire(bounds.maxMs, { ...bounds, isGoneOnly });
  t.strictSame(expire(true), [{ ...claim("failed", 0), isGone: true }]);
  t.strictSame(expire(false), [claim("failed", 0, silent)]);
});

t.test("no confirmation is awaited from members that have failed or left", async (t) => {
  const { table } = createTable();
  for (const status of ["failed", "left"] as const)
    table.applyClaim(claim(status, 1, nodeId(status)), 0);
  table.suspect(other, self, 0);
  t.strictSame(table.expire(bounds.minMs, bounds), [claim("failed", 0)]);
});
