import { Packr } from "msgpackr";
import t from "tap";
import { taskId } from "../../../src/lib/index.ts";
import { reportedFailure } from "../../../src/model/reasons/failure.ts";
import type { TaskFailure } from "../../../src/model/reasons/schemas.ts";
import {
  type ContainerStatus,
  decodeReport,
  encodeReport,
} from "../../../src/model/state/index.ts";
import { uncoded } from "../reasons/uncoded.ts";
import { reportEntry, taskStatus } from "./reports.ts";

const text = "x".repeat(900);
const exited: TaskFailure = {
  reason: "exited",
  message: `The container exited (exit code 3). It printed last: "${text}".`,
  details: { exitCode: 3 },
  output: text,
};
const notStarted: TaskFailure = {
  reason: "start_failed",
  message: `${text}: ${text}.`,
  details: { isNodeSpecific: true, summary: text, remedy: text },
};

function waitingContainer(name: string, failure: TaskFailure): ContainerStatus {
  const lifecycle = { restarts: 0, isStarted: false, isReady: false, failure };
  return { name, role: "main", state: "waiting", health: "none", lifecycle };
}

/** Decodes a report whose fields are given as they travel. */
function receive(fields: object) {
  const [, report] = reportEntry("n1");
  return decodeReport(new Packr({ useRecords: false }).pack({ ...report, ...fields }), "n1");
}

t.test("an oversized report drops the text of failures, and keeps their codes", async (t) => {
  const containers = [waitingContainer("app", notStarted)];
  const [, report] = reportEntry("n1", {
    tasks: [
      taskStatus({ taskId: taskId("exited"), ...exited }),
      taskStatus({ taskId: taskId("pod"), ...notStarted, containers }),
      taskStatus({ taskId: taskId("uncoded"), message: text }),
      taskStatus({ taskId: taskId("serving") }),
    ],
  });
  const wholeBytes = encodeReport(report).length;
  t.strictSame(decodeReport(encodeReport(report, wholeBytes), "n1"), report, "one that fits");

  const bytes = encodeReport(report, wholeBytes - 1);
  t.notMatch(Buffer.from(bytes).toString(), "xxx");
  const tasks = decodeReport(bytes, "n1")?.tasks ?? [];
  const podFailure = {
    reason: "start_failed",
    message: "The container cannot be started: (omitted from a large node report)",
    details: { isNodeSpecific: true },
  };
  t.strictSame(tasks.map(reportedFailure), [
    { reason: "exited", message: "The container exited (exit code 3).", details: { exitCode: 3 } },
    podFailure,
    uncoded("(omitted from a large node report)"),
    undefined,
  ]);
  t.strictSame(tasks[1]?.containers?.[0]?.lifecycle?.failure, podFailure);
});

t.test("a sentence without a code is unknown, whatever it says", async (t) => {
  const warning = "the clock of this machine is late";
  const pending = "shop/web.1 is pending: no room.";
  const report = receive({
    tasks: [taskStatus({ message: exited.message })],
    warnings: [warning],
    pending: [{ service: "shop/web", reasons: [pending] }],
  });
  t.strictSame(reportedFailure(report?.tasks[0]), uncoded(exited.message));
  t.strictSame(report?.warnings, [uncoded(warning)]);
  t.strictSame(report?.pending?.[0]?.reasons, [uncoded(pending)]);
});
