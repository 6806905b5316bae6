import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { SourceSelector } from "../../../src/raft/followers/source-selector.ts";
import { a, b, c, d, nodes } from "../builders.ts";

const onlyA = { voters: [a], leader: undefined, others: [] };

t.test(
  "sources are tried in order: each suggestion once, voters, the leader, other nodes",
  async (t) => {
    const selector = new SourceSelector({ next: () => 0 });
    const candidates = { voters: [a, b, c], leader: a, others: [d] };
    selector.suggest(nodes("xy"));
    for (const source of "xy") t.strictSame(selector.next(candidates, 0), { source });
    for (const [nowMs, source] of [b, c, a, d].entries()) {
      t.strictSame(selector.next(candidates, nowMs), { source });
      selector.recordFailure(source, nowMs);
    }
    t.strictSame(selector.next(candidates, 99), { waitMs: 1 });
    t.strictSame(selector.next(candidates, 100), { source: b });
  },
);

t.test("the backoff doubles up to its limit and resets on success", async (t) => {
  const selector = new SourceSelector({ next: () => 0.75 });
  const fail = (limitMs?: number) => {
    selector.recordFailure(a, 10, limitMs);
    return selector.next(onlyA, 10);
  };
  for (const waitMs of [250, 500, 1_000, 2_000, 4_000, 6_250, 6_250])
    t.strictSame(fail(), { waitMs });
  t.strictSame(fail(400), { waitMs: 500 });
  selector.recordSuccess(a);
  t.strictSame(fail(), { waitMs: 250 });
});

t.test("without candidates, the selector retries after a short wait", async (t) => {
  t.strictSame(new SourceSelector({ next: () => 0 }).next({ ...onlyA, voters: [] }, 0), {
    waitMs: 200,
  });
});

t.test("the backoff table holds at most 4,096 sources", async (t) => {
  const selector = new SourceSelector({ next: () => 0 });
  for (let count = 1; count < 4_096; count += 1) selector.recordFailure(nodeId(`${count}`), 0);
  selector.recordFailure(a, 0);
  t.equal(selector.isAvailable(nodeId("1"), 0), false);
  selector.recordFailure(b, 0);
  t.strictSame([selector.isAvailable(a, 0), selector.isAvailable(b, 0)], [true, false]);
});
