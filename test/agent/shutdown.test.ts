import t from "tap";
import type { TaskMode } from "../../src/agent/shutdown.ts";
import { Cell } from "../../src/lib/index.ts";
import { isFinal, isServing } from "../../src/model/state/index.ts";
import { task } from "../builders.ts";
import { AgentHarness, only } from "./harness.ts";

const never = { condition: "none", delayMs: 0, windowMs: 0 } as const;
const naming = { kind: "fixed", name: "web" } as const;
const kinds: Record<string, ConstructorParameters<typeof AgentHarness>[0]> = {
  "a service": {},
  "a service without restarts": { template: { restart: never } },
  "a job": { template: { restart: never }, tasks: [task({ run: 1 })] },
  "a pod that restarts on failure": {
    template: {
      restart: { ...never, condition: "on-failure" },
      pod: { main: "web", others: [] },
      sandbox: { source: "", labels: {}, annotations: {}, naming, ports: [] },
    },
  },
};

for (const [kind, options] of Object.entries(kinds)) {
  for (const ending of ["a reboot", "a cancellation"]) {
    t.test(`${kind} that exits with 0 for a shutdown runs again after ${ending}`, async (t) => {
      await using node = new AgentHarness({
        ...options,
        host: { program: ({ onSignal, exit }) => onSignal(() => exit(0)) },
      });
      const taskMode = new Cell<TaskMode>("normal");
      const suspendedRuns = new Cell<readonly string[]>([]);
      let agent = await node.start({ taskMode, suspendedRuns });
      await node.clock.advance(1_000);
      const { running } = node;

      taskMode.set("unready");
      await node.clock.advance(1_000);
      t.notOk(isServing(only(agent.statuses.get())), "it gets no new requests");
      t.strictSame(node.running, running, "but can finish those in flight");

      taskMode.set("suspended");
      t.notOk(agent.isSuspended);
      await node.clock.advance(60_000);
      t.ok(agent.isSuspended);
      t.strictSame(node.running, []);
      t.notOk(isFinal(only(agent.statuses.get())));

      if (ending === "a reboot") {
        await agent[Symbol.asyncDispose]();
        agent = await node.start({ suspendedRuns });
      } else taskMode.set("normal");
      await node.clock.advance(1_000);
      t.ok(isServing(only(agent.statuses.get())));
      t.has(only(agent.statuses.get()), { restarts: 1, interruptions: 1 });
    });
  }
}
