import t from "tap";
import { TokenScope } from "../../../src/api/server/rbac/scope.ts";
import { plan as planCommand } from "../../../src/cli/commands/deploy/plan.ts";
import { whatIfView } from "../../../src/features/diagnostics/planning.ts";
import * as replication from "../../../src/features/replication/what-if/index.ts";
import { planHandlers } from "../../../src/features/services/plan-handlers.ts";
import { assert } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { finishSteps } from "../../../src/lib/steps.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { clusterOf } from "../../builders.ts";
import { quietSession } from "../../cli/views.ts";
import { createDeployGate } from "../services/deploy-gate.ts";
import { backedUpCluster } from "./backed-up-cluster.ts";
import { OperatedCluster } from "./operator.ts";
import { database, n1, n2, n3 } from "./planner/planned-cluster.ts";

/** The moves of tasks, then the outcome and effect of each volume. */
function plan({ facts }: OperatedCluster, kill: string[], ...commands: Command[]): string[] {
  const {
    services,
    volumes = [],
    isComplete,
  } = finishSteps(
    whatIfView(
      { ...facts, log: { ...facts.log, voters: [n1, n2, n3] } },
      { commands, kill, addNodes: [], replication },
      601_000,
    ),
  );
  return [
    ...services.flatMap(({ moves }) => moves.map(({ from, to }) => `${from} -> ${to}`)),
    ...volumes.map(({ outcome, effect }) => `${outcome}: ${effect}`),
    ...(isComplete ? [] : ["incomplete"]),
  ];
}

const protect = (copies: Parameters<typeof database>[0] = {}) =>
  new OperatedCluster(database(copies)).protect();
const drain = (nodeId: typeof n1): Command => ({
  kind: "set_eligibility",
  nodeId,
  eligibility: "drain",
});
const loss = "which can lose up to 60 s of writes (the lag is 2.0 s)";

t.test("what-if: a lost primary fails over, with the possible loss", async (t) => {
  t.strictSame(plan(protect(), [n1]), [
    "n1 -> n2",
    `fails_over: loses its copy on n1; fails over to n2, ${loss}; gets a standby on n3`,
  ]);
});

t.test("what-if: a manual failover or a lagging standby leaves the task pending", async (t) => {
  const waits = "awaits_failover: loses its copy on n1; waits for a manual failover";
  t.strictSame(plan(protect({ failover: "manual" }), [n1]), [
    "n1 -> null",
    `${waits} (its failover is set to manual) to n2, ${loss}`,
  ]);
  const lagging = protect();
  lagging.change({ kind: "set_in_sync", before: [n2], nodes: [] });
  t.strictSame(plan(lagging, [n1]), [
    "n1 -> null",
    `${waits} (no standby is in sync) to n2, whose copy is 10 min old`,
  ]);
});

t.test("what-if: a lost standby is named, and replaced if a node is free", async (t) => {
  t.strictSame(plan(protect(), [n3]), []);
  t.strictSame(plan(protect(), [n2]), ["stays: loses its copy on n2; gets a standby on n3"]);
  t.strictSame(plan(protect({ count: 3 }), [n2]), [
    "stays: loses its copy on n2; is left with 2 of 3 copies",
  ]);
});

t.test("what-if: the last copy leaves a backup, or nothing", async (t) => {
  t.match(
    plan(backedUpCluster({}, 1), [n1])[1],
    /^backup_only: .* is 10 min old, if its directory/,
  );
  t.equal(
    plan(protect(), [n1, n2])[1],
    "lost: loses its copy on n1 and n2; has no other copy and no backup",
  );
});

t.test("what-if: without a quorum nothing fails over, and a primary is fenced", async (t) => {
  t.match(plan(protect(), [n1, n3]).join(), /^n1 -> null,.* waits for a quorum/);
  t.match(plan(protect(), [n2, n3]).join(), /^fenced: /);
});

t.test("what-if: a drain moves the volume, or says why it cannot", async (t) => {
  t.strictSame(plan(protect(), [], drain(n1)), [
    "n1 -> n2",
    "moves: moves to n2 without loss; gets a standby on n3",
  ]);
  t.match(plan(protect(), [], ...[n1, n2, n3].map(drain)).join(), /^blocks_drain: .*no other node/);
});

t.test("what-if: a new volume is placed before any node has reported pool support", async (t) => {
  const cluster = new OperatedCluster();
  cluster.state = clusterOf(n1, n2, n3);
  for (const [id, { replication: _, ...report }] of cluster.observations.reports)
    cluster.observations.reports.set(id, report);
  t.strictSame(plan(cluster, [], { kind: "put_services", specs: [database()], nowMs: 0 }), [
    "null -> n1",
    "converts: gets a pool on n1; gets a standby on n2",
  ]);
});

t.test("skein plan prints a volume's outcome only to a token of its namespace", async (t) => {
  const { facts } = protect();
  const { handle, permission } = planHandlers.whatIf;
  assert("filter" in permission, "the route has a filter");
  const print = async (namespace: string) => {
    const scope = new TokenScope({ role: "viewer", namespaces: [namespace] }, facts);
    const deps = {
      facts: () => facts,
      clock: systemClock,
      deployGate: createDeployGate(() => facts),
    };
    const call = async (_: string, request: object) =>
      permission.filter(await handle({ query: {}, ...request } as never, deps as never), scope);
    const lines: string[] = [];
    const session = quietSession({ call } as never, { print: (text) => lines.push(text) });
    await planCommand(session, { kill: ["n1"] });
    return lines.join("");
  };
  t.match(await print("shop"), /n1 -> n2\nvolume data loses its copy on n1; fails over to n2/);
  t.equal(await print("blog"), "no task would start, stop or move\n");
});
