import t from "tap";
import { minClusterVersion } from "../../src/model/state/fsm/upgrade-path.ts";
import { type Command, checkVersionGates } from "../../src/model/state/index.ts";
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

t.test("the version gate refuses nothing that the scheduler proposes in an upgrade", async (t) => {
  const { commands, cluster } = listSchedulerCommands(minClusterVersion);
  t.ok(commands.length > 10);
  t.strictSame(
    commands.flatMap((command) => checkVersionGates(command, cluster) ?? []),
    [],
  );
});
