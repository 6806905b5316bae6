import t from "tap";
import {
  type ClusterEvent,
  type EventSelection,
  matchesEventSelection,
} from "../../../src/features/events/index.ts";
import { createEventsBackend } from "../../../src/features/events/io/events-backend.ts";
import { Cell } from "../../../src/lib/index.ts";
import { applyAll, clusterOf, serviceSpec } from "../../builders.ts";

const { signal } = new AbortController();

const removed: ClusterEvent = {
  by: "log",
  index: 5,
  sequence: 0,
  timeMs: 1_000,
  type: "Normal",
  reason: "ServiceRemoved",
  object: { kind: "service", namespace: "shop", name: "old" },
  message: "shop/old was removed.",
};

/** An event of the service `api` or its first task. */
function past(timeMs: number, namespace: string, reason: string, id?: string): ClusterEvent {
  const isTask = !reason.startsWith("Service");
  const object = isTask
    ? { kind: "task", namespace, service: "api", name: "api.1", id }
    : { kind: "service", namespace, name: "api" };
  return { ...removed, index: timeMs, timeMs, reason, object, message: "" };
}

const history = [
  removed,
  past(10, "shop", "ServiceCreated"),
  past(11, "shop", "Pending"),
  past(20, "test", "ServiceCreated"),
  past(21, "test", "Placed", "t1"),
  past(30, "shop", "ServiceRemoved"),
  past(40, "test", "Stopped", "t1"),
  past(40, "test", "ServiceRemoved"),
];

const state = applyAll(
  [{ kind: "put_services", specs: [serviceSpec()], nowMs: 0 }],
  clusterOf("n1"),
);
const found = (selection: EventSelection) => ({
  events: history.filter((event) => matchesEventSelection(event, selection)),
  unreachable: [],
  isCut: false,
});
const backend = createEventsBackend({
  events: {
    list: async (selection) => found(selection),
    async *follow(selection) {
      yield found(selection);
    },
  },
  state: new Cell(state),
});

const everything = { objects: [], reasons: [], types: [], sinceMs: 0, limit: 100 };
const list = (overrides: Partial<EventSelection>) =>
  backend.events({ ...everything, ...overrides }, { signal });

t.test("an unknown reason is rejected, listing the valid ones", async (t) => {
  const refused = { code: "invalid", message: /Unknown event reason "Foo".*ServiceCreated, / };
  await t.rejects(list({ reasons: ["RolledBack", "Foo"] }), refused);
  await t.rejects(list({ reasons: ["RoledBack"] }), /Did you mean RolledBack\?$/);
  t.throws(() => backend.followEvents({ ...everything, reasons: ["Foo"] }, { signal }), refused);
  t.equal((await list({ objects: ["old"], reasons: ["serviceremoved"] })).events.length, 1);
});

t.test(
  "an unknown object is not_found, and a known one without events gives an empty list",
  async (t) => {
    const unknown = { code: "not_found", message: /No object or event matches "nope"/ };
    await t.rejects(list({ objects: ["nope"] }), unknown);
    await t.rejects(list({ objects: ["web", "nope"] }), unknown);
    for (const object of ["web", "shop/web", "n1", "node/n1", "cluster"]) {
      t.strictSame((await list({ objects: [object] })).events, [], object);
    }
    const late = await list({ objects: ["old"], sinceMs: 2_000 });
    t.strictSame(late.events, [], "a removed service is still known");
  },
);

t.test("past state keeps the same name in different namespaces apart", async (t) => {
  const at = async (atMs: number, object: string, namespace?: string) => {
    const view = await backend.whyThen({ namespace, object, atMs }, { signal });
    const { tasks, pending, service } = view;
    const times = service.map((each) => Date.parse(each.time));
    return [tasks.length, pending.map((each) => each.namespace), times];
  };
  for (const [name, shop, test] of [
    ["api", [10], [20]],
    ["api.1", [], []],
  ] as const) {
    const several = { code: "invalid", message: /exists in several namespaces \(shop, test\)/ };
    await t.rejects(at(25, name), several, name);
    t.strictSame(await at(25, name, "shop"), [0, ["shop"], shop], name);
    t.strictSame(await at(25, `test/${name}`), [1, [], test], name);
    t.strictSame(await at(35, name), [1, [], test], "one of them was removed by then");
    await t.rejects(
      at(35, "shop/api.1"),
      { code: "not_found" },
      "a removed service has no pending task",
    );
  }
  t.strictSame(await at(35, "shop/api"), [0, [], [10, 30]], "a removed service keeps its events");
  await t.rejects(
    at(45, "api"),
    { code: "invalid" },
    "the name stays ambiguous after both are removed",
  );
});
