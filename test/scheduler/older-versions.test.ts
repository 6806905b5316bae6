import t from "tap";
import { frozenReleases } from "../../src/model/spec/releases/frozen-releases.ts";
import { type Command, checkVersionGates, maxClusterVersion } from "../../src/model/state/index.ts";
import { template } from "../builders.ts";
import { FakeCluster } from "./fake-cluster.ts";

/** Rolls out, fails, drains and runs a failing job, and returns the scheduler's commands. */
function listSchedulerCommands(rules: number) {
  const commands: Command[] = [];
  class RecordingCluster extends FakeCluster {
    override submit(command: Command): void {
      if (command.kind === "update_tasks") commands.push(command);
      super.submit(command);
    }
  }
  const cluster = new RecordingCluster(["n1", "n2", "n3"], {
    behaviourOf: (image) => (image === "bad" ? "fails" : "serves"),
  });
  cluster.state = { ...cluster.state, rules };
  for (const image of ["web:1", "web:2", "bad"]) {
    cluster.put({ template: template({ image }) });
    cluster.run(20_000);
  }
  cluster.drain("n3");
  cluster.put({
    name: "job",
    mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 1 },
    template: template({ image: "bad", restart: { condition: "none", delayMs: 0, windowMs: 0 } }),
  });
  cluster.run(30_000);
  return { commands, cluster };
}

function listRefusals(
  { commands, cluster }: ReturnType<typeof listSchedulerCommands>,
  rules: number,
): string[] {
  const facts = { state: { ...cluster.state, rules }, observations: cluster.observations };
  return commands.flatMap((command) => checkVersionGates(command, facts) ?? []);
}

t.test("the version gate refuses nothing that the scheduler proposes in an upgrade", async (t) => {
  for (const { name, clusterVersion } of frozenReleases) {
    const run = listSchedulerCommands(clusterVersion);
    t.strictSame(listRefusals(run, clusterVersion), [], `beside release ${name}`);
  }
});

t.test("it would refuse the codes of stop reasons at cluster version 8", async (t) => {
  const refusals = listRefusals(listSchedulerCommands(maxClusterVersion), 8);
  t.match(refusals.join("\n"), "The field `stop.record` of the command `update_tasks` requires");
});
