import t from "tap";
import type { MemberEntry } from "../../src/gossip/member-table.ts";
import { MemberView } from "../../src/gossip/member-view.ts";
import { nodeId } from "../../src/lib/index.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";

function entry(name: string, status: MemberEntry["status"], sinceMs: number): MemberEntry {
  const suspectedBy = new Set<never>();
  return { nodeId: nodeId(name), status, incarnation: 1, sinceMs, suspectedBy, isGone: false };
}

const byNode = (entries: readonly MemberEntry[]) =>
  new Map(entries.map((each) => [each.nodeId, each]));

t.test("an isolated node shows its peers as suspect since the isolation began", async (t) => {
  const clock = new VirtualClock(0);
  const view = new MemberView(nodeId("self"), clock);
  const entries = [entry("self", "alive", 0), entry("old", "alive", 0), entry("bad", "failed", 5)];
  const render = (isIsolated: boolean, more: readonly MemberEntry[] = []) => {
    view.update(byNode([...entries, ...more]), isIsolated);
    return Object.fromEntries(
      [...view.members].map(([node, { status, sinceMs }]) => [node, `${status} ${sinceMs}`]),
    );
  };
  const before = { self: "alive 0", old: "alive 0", bad: "failed 5" };
  await clock.advance(900_000);
  t.strictSame(render(false), before);
  t.strictSame(render(true), { ...before, old: "suspect 900000" });
  await clock.advance(20_000);
  const late = entry("late", "alive", 910_000);
  t.strictSame(
    render(true, [late]),
    { ...before, old: "suspect 900000", late: "suspect 910000" },
    "the time is stable, and a later member uses its own",
  );
  t.strictSame(render(false), before);
  await clock.advance(80_000);
  t.strictSame(
    render(true),
    { ...before, old: "suspect 1000000" },
    "each isolation has its own start time",
  );
});

t.test("any change creates a new map, but only status changes are returned", async (t) => {
  const [steady, before] = [entry("self", "alive", 0), entry("a", "alive", 0)];
  for (const [after, isNew, changes] of [
    [[before], false, []],
    [[], true, []],
    [[{ ...before, incarnation: 2 }], true, []],
    [[entry("a", "alive", 7)], true, []],
    [[entry("a", "left", 0)], true, [{ member: "a", status: "left", was: "alive" }]],
    [[entry("b", "alive", 0)], true, [{ member: "b", status: "alive", was: undefined }]],
  ] as const) {
    const view = new MemberView(steady.nodeId, new VirtualClock());
    view.update(byNode([steady, before]), false);
    const { members } = view;
    t.strictSame(view.update(byNode([steady, ...after]), false), changes);
    t.equal(view.members !== members, isNew);
    t.equal(view.members.get(steady.nodeId), members.get(steady.nodeId));
  }
});

t.test("only a member that has failed is shown as gone", async (t) => {
  const view = new MemberView(nodeId("self"), new VirtualClock(0));
  const gone = [entry("a", "suspect", 0), entry("b", "failed", 0)].map((each) => ({
    ...each,
    isGone: true,
  }));
  view.update(byNode([...gone, entry("c", "failed", 0)]), false);
  t.strictSame(
    [...view.members.values()].map(({ isGone }) => isGone),
    [undefined, true, undefined],
  );
});

t.test("a status keeps its first wall-clock time when the clock is changed later", async (t) => {
  const clock = new VirtualClock(5_000);
  const view = new MemberView(nodeId("self"), clock);
  await clock.advance(100);
  view.update(byNode([entry("a", "alive", 30)]), false);
  clock.now = () => 9_100;
  view.update(byNode([entry("a", "alive", 30), entry("b", "alive", 30)]), false);
  t.strictSame(
    [...view.members.values()].map(({ sinceMs }) => sinceMs),
    [5_030, 9_030],
  );
});
