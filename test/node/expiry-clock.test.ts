import { existsSync } from "node:fs";
import t from "tap";
import { ClockGuard } from "../../src/lib/expiry-clock.ts";
import { silentLogger } from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { nodeWarning } from "../../src/model/reasons/warning.ts";
import { noObservations, type Token } from "../../src/model/state/index.ts";
import { judgeClocks, openExpiryClock } from "../../src/node/expiry-clock.ts";
import { resolveNodePaths } from "../../src/node/paths.ts";
import { refuseEarlyPruning } from "../../src/node/pki/issue-token.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { reportEntry } from "../model/state/reports.ts";
import { until } from "../until.ts";

const dayMs = 86_400_000;

t.test("a clock is the wrong one only if no peer agrees with it", async (t) => {
  t.equal(judgeClocks([], noObservations), "agreed");
  t.equal(judgeClocks([200, -900], noObservations), "agreed");
  t.equal(judgeClocks([200, -dayMs], noObservations), "other_differs");
  t.equal(judgeClocks([dayMs, dayMs], noObservations), "own_differs");
});

t.test("a live peer that reports a wrong clock raises a doubt before it is measured", async (t) => {
  const warnings = [nodeWarning("clock_wrong", () => "the clock is a day ahead")];
  const [id, report] = reportEntry("n2", { warnings });
  const judge = (status: "alive" | "failed") =>
    judgeClocks([200], {
      ...noObservations,
      reports: new Map([[id, report]]),
      members: new Map([[id, { status, sinceMs: 0 }]]),
    });
  t.equal(judge("alive"), "other_differs");
  t.equal(judge("failed"), "agreed");
});

t.test("a daemon notices that the clock was set while it was down", async (t) => {
  const paths = resolveNodePaths(shortDirectory(t));
  const startWith = async (errorMs: number) => {
    await using resources = new AsyncDisposableStack();
    const clock = { ...systemClock, now: () => Date.now() + errorMs };
    const guard = await openExpiryClock({ paths, clock, logger: silentLogger, resources });
    await until("the time is saved", async () => existsSync(paths.clock));
    return guard.findDoubt();
  };
  t.equal(await startWith(0), undefined);
  t.match(await startWith(60 * dayMs), /has jumped/);
});

t.test("a token from a clock that has jumped deletes no valid token", async (t) => {
  let nowMs = 100 * dayMs;
  const guard = new ClockGuard({ now: () => nowMs, monotonic: () => 0 });
  const issueBeside = (expiresAtMs: number) => () => {
    const token: Token = { id: "ci", role: "admin", secretHash: "", createdAtMs: 0, expiresAtMs };
    refuseEarlyPruning({ tokens: new Map([[token.id, token]]) }, nowMs, guard);
  };
  t.doesNotThrow(issueBeside(dayMs));
  nowMs += 60 * dayMs;
  t.throws(issueBeside(110 * dayMs), /would delete the token ci/);
  t.doesNotThrow(issueBeside(dayMs), "it had expired before the jump");
  t.doesNotThrow(issueBeside(200 * dayMs), "it is valid by both times");
});
