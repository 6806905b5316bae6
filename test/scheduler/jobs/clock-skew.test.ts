import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import type { Observations } from "../../../src/model/state/index.ts";
import { ClockSkewCorrector } from "../../../src/scheduler/jobs/clock-skew.ts";
import { clusterOf, task } from "../../builders.ts";
import { correct } from "../steps.ts";

const dayMs = 86_400_000;
const created = task({ createdAtMs: 10 * dayMs });

function inputAt(sinceMs: number) {
  const state = { ...clusterOf("n1"), tasks: new Map([[created.id, created]]) };
  const members = new Map([[nodeId("n1"), { status: "failed", sinceMs } as const]]);
  const observations: Observations = { members, reports: new Map() };
  return { state, observations };
}

t.test("input without future times is returned unchanged", async (t) => {
  const input = inputAt(10 * dayMs);
  const now = { wallMs: 10 * dayMs, monotonicMs: 5_000 };
  const corrected = correct(new ClockSkewCorrector(), input, now);
  t.strictSame(corrected.state, input.state);
  t.strictSame(corrected.observations, input.observations);
});

t.test("a future time counts from when it was first seen", async (t) => {
  const corrector = new ClockSkewCorrector();
  const input = inputAt(10 * dayMs);
  // The clock was set back by a day.
  const at = (ms: number) => {
    const now = { wallMs: 9 * dayMs + ms, monotonicMs: 5_000 + ms };
    const { state, observations } = correct(corrector, input, now);
    const created = [...state.tasks.values()][0]?.createdAtMs ?? 0;
    const failed = [...observations.members.values()][0]?.sinceMs ?? 0;
    return [now.wallMs - created, now.wallMs - failed];
  };
  t.strictSame(at(0), [0, 0]);
  t.strictSame(at(4_000), [4_000, 4_000]);
  t.strictSame(at(9_000), [9_000, 9_000]);
});

t.test("a changed time starts counting again", async (t) => {
  const corrector = new ClockSkewCorrector();
  correct(corrector, inputAt(10 * dayMs), { wallMs: 9 * dayMs, monotonicMs: 0 });
  const later = { wallMs: 9 * dayMs + 3_000, monotonicMs: 3_000 };
  const { observations } = correct(corrector, inputAt(10 * dayMs + 1), later);
  t.equal([...observations.members.values()][0]?.sinceMs, later.wallMs);
});

t.test("stepping the leader's clock changes no age", async (t) => {
  const corrector = new ClockSkewCorrector();
  const input = inputAt(10 * dayMs);
  const ageAt = (wallMs: number, monotonicMs: number) => {
    const { observations } = correct(corrector, input, { wallMs, monotonicMs });
    return wallMs - ([...observations.members.values()][0]?.sinceMs ?? 0);
  };
  t.equal(ageAt(10 * dayMs + 2_000, 0), 2_000);
  t.equal(ageAt(11 * dayMs, 3_000), 5_000, "set forward by a day");
  t.equal(ageAt(9 * dayMs, 4_000), 6_000, "and back by two");
});
