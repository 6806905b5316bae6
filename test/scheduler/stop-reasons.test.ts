import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { encodeCommand } from "../../src/model/state/fsm/command-codec.ts";
import { runFailureOf } from "../../src/model/state/stored-reasons.ts";
import { maxProposalBytes } from "../../src/raft/proposal.ts";
import { template } from "../builders.ts";
import { FakeCluster, web } from "./fake-cluster.ts";
import { manyTasks, PlanFixture, type ServiceSketch } from "./plan-fixture.ts";

t.test("the scheduler imports no parser of sentences", async (t) => {
  const root = join(import.meta.dirname, "../../src/scheduler");
  const paths = globSync("**/*.ts", { cwd: root });
  t.ok(paths.includes("plan.ts"), "the sources were found");
  const importsLegacy = (path: string) =>
    /from "[^"]*\/legacy\//.test(readFileSync(join(root, path), "utf8"));
  t.strictSame(paths.filter(importsLegacy), []);
});

t.test("stops that have only a sentence count like those with codes", async (t) => {
  const cluster = new FakeCluster(["n1"]);
  cluster.state = { ...cluster.state, rules: 8 };
  cluster.put({ mode: { kind: "replicated", replicas: 1 } });
  const failTask = () => {
    cluster.run(5_000);
    const ids = cluster.running().map(({ id }) => id);
    for (const id of ids) cluster.fail(id, "boom");
    cluster.plan();
    return ids.map((id) => cluster.state.tasks.get(id)?.stopRecord?.cause.code);
  };
  t.strictSame(failTask(), [undefined]);
  cluster.upgrade();
  t.strictSame(failTask(), ["failed"]);
  const [pending] = cluster.lastPlan.explanations.get(web) ?? [];
  t.equal(pending?.retryAtMs, cluster.now + 2_000, "both failures count for the backoff");
});

t.test("a failed run has the failure of its last attempt", async (t) => {
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  const once = template({ restart: { condition: "none", delayMs: 0, windowMs: 0 } });
  // Its message alone would be parsed as `unknown`.
  const failure = { reason: "start_failed", message: "No.", details: { exitCode: 9 } } as const;
  for (const [more, message] of [
    [{}, "task 1 failed once: No."],
    [{ batch: { backoffLimit: 0 } }, "The run reached its backoff limit of 0: No."],
  ] as const) {
    const cluster = new FakeCluster(["n1"]);
    cluster.put({ mode, template: once, ...more });
    cluster.run(5_000);
    for (const { id } of cluster.running()) cluster.setStatus(id, { phase: "failed", ...failure });
    cluster.run(2_000);
    const [run] = cluster.state.services.get(web)?.runs ?? [];
    t.equal(run?.message, message);
    t.strictSame(run && runFailureOf(run), failure);
  }
});

t.test("many long failures are spread over plans that fit in a log entry", async (t) => {
  const text = "x".repeat(1_000);
  const status = {
    phase: "failed",
    message: text,
    output: text,
    details: { summary: text },
  } as const;
  const count = 800;
  const mode = {
    kind: "replicated-job",
    completions: count,
    parallelism: count,
    retries: 0,
  } as const;
  const cases: readonly (readonly [ServiceSketch, { run?: number }])[] = [
    [{ replicas: count }, {}],
    [{ mode }, { run: 1 }],
  ];
  for (const [service, more] of cases) {
    const tasks = manyTasks(count, (slot) => ({ slot, status, ...more }));
    const { command } = new PlanFixture(service, tasks).plan();
    if (command === undefined) throw new Error("Nothing was planned.");
    const recorded = command.stop.length + (command.results?.length ?? 0);
    t.ok(recorded > 0 && recorded < count, `${recorded} failures are in the first plan`);
    t.ok(encodeCommand(command).length < maxProposalBytes, "it fits");
  }
});
