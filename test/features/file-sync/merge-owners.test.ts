import t from "tap";
import { defaultDirectory } from "../../../src/features/file-sync/listing.ts";
import { planMerge } from "../../../src/features/file-sync/merge.ts";

/** Takes `PATH:UID`, or `PATH:UID:CONTENT` for a file. */
function list(...rows: readonly string[]) {
  return new Map(
    rows.map((row) => {
      const [path = "", uid, content] = row.split(":");
      const file = content !== undefined && ({ kind: "file", content } as const);
      return [path, { ...defaultDirectory(path), uid: Number(uid), ...file }] as const;
    }),
  );
}

function merge(desired: readonly string[], present: readonly string[]) {
  const all = list(...present);
  const countChildren = (path: string) =>
    [...all.keys()].filter((each) => each !== "" && each.replace(/\/?[^/]+$/, "") === path).length;
  const found = new Map(
    all.entries().map(([path, entry]) => [path, { ...entry, children: countChildren(path) }]),
  );
  const { steps } = planMerge(
    { base: list(...synced), desired: list(...desired), found },
    () => false,
  );
  return steps.map(describe);
}

function describe({ kind, entry }: ReturnType<typeof planMerge>["steps"][number]): string {
  return `${kind} ${entry.path}:${entry.uid}`;
}

const isPut = (step: string) => step.startsWith("put");

const synced = [":1", "conf:1:a", "uploads:1"];
const otherClone = [":2", "conf:2:a", "uploads:2"];

t.test("another clone changes no owner once the application has written", async (t) => {
  t.strictSame(merge(otherClone, [...synced, "uploads/new:1:x"]), []);
  t.strictSame(merge(otherClone, [":1", "conf:1:b", "uploads:1"]), []);
  t.strictSame(
    merge(
      [":2", "conf:2:b", "uploads:2", "more:2", "more/a:2:x", "own:3:x"],
      [...synced, "new:1:x"],
    ),
    ["put conf:1", "put more:1", "put more/a:1", "put own:3"],
  );
});

t.test("an owner is changed where the application has not written", async (t) => {
  t.strictSame(merge(otherClone, synced), ["adjust :2", "adjust conf:2", "adjust uploads:2"]);
  t.strictSame(merge([":1", "conf:1:a", "uploads:2"], [...synced, "new:1:x"]), [
    "adjust uploads:2",
  ]);
  const interrupted = [":2", "conf:2:b", "added:2:x", "uploads:1"];
  t.strictSame(merge([":2", "conf:2:b", "added:2:x", "uploads:2"], interrupted), [
    "adjust uploads:2",
  ]);
});

t.test("a new path has its local owner, unless its directory keeps another", async (t) => {
  const added = ["put more:2", "put more/a:2"];
  t.strictSame(merge([...otherClone, "more:2", "more/a:2:x"], synced).filter(isPut), added);
  for (const owner of [0, 33]) {
    const sides = { base: list(":0"), desired: list(":2", "more:2", "more/a:2:x") };
    const found = new Map([["", { ...defaultDirectory(""), uid: owner, children: 0 }]]);
    const { steps } = planMerge({ ...sides, found }, () => false);
    t.strictSame(steps.map(describe).filter(isPut), added, `in a new volume of ${owner}`);
  }
});

t.test("another clone changes no directory's mode once the application has written", async (t) => {
  const open = { ...defaultDirectory(""), uid: 1, mode: 0o777 };
  const sides = { base: new Map([["", open]]), found: new Map([["", { ...open, children: 1 }]]) };
  t.strictSame(planMerge({ ...sides, desired: list(":2") }, () => false).steps, []);
});
