import t from "tap";
import { nodeId, taskId } from "../../../src/lib/index.ts";
import {
  isFinal,
  isServing,
  memberStatus,
  noObservations,
  statusOf,
} from "../../../src/model/state/index.ts";
import { task } from "../../builders.ts";
import { reportEntry, taskStatus } from "./reports.ts";

const phases = ["preparing", "starting", "running", "stopping", "completed", "failed"] as const;

t.test("a task is serving if it runs and passes its health check, if any", async (t) => {
  const healths = ["none", "starting", "healthy", "unhealthy"] as const;
  const all = phases.flatMap((phase) => healths.map((health) => taskStatus({ phase, health })));
  t.strictSame(all.filter(isServing), [taskStatus(), taskStatus({ health: "healthy" })]);
});

t.test("completed and failed are the terminal phases", async (t) => {
  t.strictSame(
    phases.filter((phase) => isFinal(taskStatus({ phase }))),
    ["completed", "failed"],
  );
});

t.test("a task's status comes only from its own node's report", async (t) => {
  const tasks = [taskStatus({ taskId: taskId("t0") }), taskStatus()];
  const observations = { ...noObservations, reports: new Map([reportEntry("n1", { tasks })]) };
  t.equal(statusOf(observations, task()), tasks[1]);
  t.equal(statusOf(observations, task({ nodeId: nodeId("n2") })), undefined);
});

t.test("a member that was never seen counts as failed", async (t) => {
  const members = new Map([[nodeId("n1"), { status: "suspect", sinceMs: 0 } as const]]);
  t.equal(memberStatus({ ...noObservations, members }, nodeId("n1")), "suspect");
  t.equal(memberStatus(noObservations, nodeId("n1")), "failed");
});
