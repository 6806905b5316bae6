import { Packr } from "msgpackr";
import t from "tap";
import { AppliedProposals } from "../../../src/raft/runner/applied-proposals.ts";

t.test("a snapshot after many proposals restores the most recent ids", async (t) => {
  const applied = new AppliedProposals();
  // The snapshot interval of the default policy.
  for (let index = 1; index <= 10_000; index += 1) applied.add(`s:${index}`, index);
  const again = new AppliedProposals();
  t.strictSame([...again.restore(applied.encode(Uint8Array.of(1, 2)))], [1, 2]);
  t.equal(again.indexOf("s:10000"), 10_000);
  t.equal(again.indexOf("s:1"), applied.indexOf("s:1"));
});

const packr = new Packr({ useRecords: false });

t.test(
  "exactly the last 8,192 proposals are known, with or without a snapshot in between",
  async (t) => {
    const applied = new AppliedProposals();
    const wrong: number[] = [];
    for (let index = 1; index <= 30_000; index += 1) {
      applied.add(`${index}`, index);
      if (index === 9_000) applied.restore(applied.encode(new Uint8Array()));
      const oldest = Math.max(1, index - 8_191);
      if (applied.indexOf(`${oldest}`) !== oldest || applied.indexOf(`${oldest - 1}`))
        wrong.push(index);
    }
    t.strictSame(wrong.slice(0, 1), []);
  },
);

function snapshotWith(table: unknown, version = 2): Uint8Array {
  const packed = packr.pack(table);
  const header = Buffer.alloc(5, version);
  header.writeUInt32LE(packed.length, 1);
  return Buffer.concat([header, packed, Uint8Array.of(7)]);
}

t.test("a snapshot of either version replaces the table", async (t) => {
  const present = snapshotWith([
    ["x", "y"],
    [0, 5],
  ]);
  for (const snapshot of [
    present,
    packr.pack([
      1,
      [
        ["x", 0],
        ["y", 5],
      ],
      Buffer.of(7),
    ]),
  ]) {
    const applied = new AppliedProposals();
    applied.add("before", 1);
    t.strictSame(applied.encode(applied.restore(snapshot)), present);
    t.strictSame(
      ["before", "x", "y"].map((id) => applied.indexOf(id)),
      [undefined, 0, 5],
    );
  }
});

t.test("a snapshot of an unknown version, or without a proper table, is refused", async (t) => {
  const restore = (snapshot: Uint8Array) => () => new AppliedProposals().restore(snapshot);
  t.throws(restore(snapshotWith([[], []], 3)), /known version/);
  t.throws(restore(packr.pack([1, 2, 3])), /has a table/);
  for (const table of [
    7,
    ["x", [1]],
    [["x"], "1"],
    [["x"], []],
    [
      ["x", 1],
      [1, 2],
    ],
    [
      ["x", "y"],
      [1, -1],
    ],
    [["x"], [0.5]],
    [new Array(8_193).fill("x"), new Array(8_193).fill(1)],
  ])
    t.throws(restore(snapshotWith(table)), /has a table/);
});
