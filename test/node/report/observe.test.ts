import t from "tap";
import { Cell, type NodeId, nodeId, taskId } from "../../../src/lib/index.ts";
import { diffMaps, persistentMap, withEntry, withoutKey } from "../../../src/lib/persistent-map.ts";
import type { Member, NodeReport, TaskStatus } from "../../../src/model/state/index.ts";
import { decodeObservations } from "../../../src/node/report/observe.ts";

type Records = ReadonlyMap<NodeId, { readonly body: Uint8Array }>;

const n1 = nodeId("n1");

function reportOf(appliedIndex: number, phase: TaskStatus["phase"]): NodeReport {
  return {
    nodeId: n1,
    skeinVersion: "1",
    runtime: "memory",
    runtimeVersion: "1",
    platform: { os: "linux", arch: "x64" },
    capacity: { cpuMillis: 1_000, memoryBytes: 1_000 },
    httpPort: 80,
    routesIndex: 0,
    appliedIndex,
    tasks: [
      {
        taskId: taskId("t1"),
        phase,
        health: "none",
        restarts: 0,
        endpoints: [],
        hostPorts: [],
        message: "",
        sinceMs: 1,
      },
    ],
  };
}

t.test("a report with unchanged tasks reuses the previous task list", async (t) => {
  const bodies: NodeReport[] = [];
  const records = new Cell<Records>(new Map());
  const members = new Cell<ReadonlyMap<NodeId, Member>>(new Map());
  const { cell } = decodeObservations({ members, records }, (body) => bodies[body[0] ?? 0]);
  const receive = (report: NodeReport) => {
    bodies.push(report);
    records.set(new Map([[n1, { body: new Uint8Array([bodies.length - 1]) }]]));
    return cell.get().reports.get(n1);
  };
  const first = receive(reportOf(1, "running"));
  const second = receive(reportOf(2, "running"));
  t.equal(second?.appliedIndex, 2);
  t.equal(second?.tasks, first?.tasks);
  t.strictSame(receive(reportOf(3, "stopping")), reportOf(3, "stopping"));
});

t.test("a changed task status is cloned, and unchanged ones are reused", async (t) => {
  const both = (phase: TaskStatus["phase"]): NodeReport => {
    const others = reportOf(1, "running").tasks.map((each) => ({ ...each, taskId: taskId("t2") }));
    return { ...reportOf(1, phase), tasks: [...reportOf(1, phase).tasks, ...others] };
  };
  const [first, second] = [both("running"), both("stopping")];
  const records = new Cell<Records>(new Map([[n1, { body: new Uint8Array(1) }]]));
  const members = new Cell<ReadonlyMap<NodeId, Member>>(new Map());
  const { cell } = decodeObservations({ members, records }, ({ length }) =>
    length === 1 ? first : second,
  );
  records.set(new Map([[n1, { body: new Uint8Array(2) }]]));
  const tasks = cell.get().reports.get(n1)?.tasks ?? [];
  t.strictSame(tasks, second.tasks);
  t.not(tasks[0], second.tasks[0]);
  t.equal(tasks[1], first.tasks[1]);
});

t.test("a change to one record decodes only that record, and keeps all else", async (t) => {
  const ids = Array.from({ length: 1_000 }, (_, at) => nodeId(`n${at}`));
  const records = new Cell<Records>(persistentMap(ids.map((id) => [id, { body: Buffer.of(1) }])));
  const members = new Cell<ReadonlyMap<NodeId, Member>>(new Map());
  const { cell } = decodeObservations({ members, records }, ([index]) =>
    index === undefined ? undefined : reportOf(index, "running"),
  );
  const { reports } = cell.get();
  members.set(new Map());
  t.equal(cell.get().reports, reports);
  records.set(withEntry(records.get(), n1, { body: Buffer.of(2) }));
  t.strictSame(
    diffMaps(reports, cell.get().reports).map(({ key }) => key),
    [n1],
  );
  t.equal(cell.get().members, members.get());
  records.set(withEntry(withoutKey(records.get(), nodeId("n2")), n1, { body: Buffer.of() }));
  t.equal(cell.get().reports.size, 998, "removed and undecodable records have no report");
});
