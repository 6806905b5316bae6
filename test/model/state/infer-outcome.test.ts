import t from "tap";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { ClusterStore, type Command, serviceKeyOf } from "../../../src/model/state/index.ts";
import { clusterOf, serviceSpec, template } from "../../builders.ts";

const { signal } = new AbortController();
const nowMs = 1;

const put = (image: string): Command => ({
  kind: "put_services",
  specs: [serviceSpec({ template: template({ image }) })],
  nowMs,
});
const scale = (replicas: number): Command => ({
  kind: "scale_service",
  service: "shop/web" as never,
  replicas,
  nowMs,
});
const remove: Command = { kind: "remove_services", services: ["shop/web" as never] };
const restart: Command = {
  kind: "steer_service",
  service: "shop/web" as never,
  action: "restart",
  nowMs,
};

/** The outcome of `command` on a node that only saw a snapshot taken after all of `entries`. */
async function outcomeOf(command: Command, entries: readonly Command[], at: number) {
  const ahead = new ClusterStore();
  const first = clusterOf("n1");
  let state = first;
  for (const entry of entries) state = apply(state, state.index + 1, entry).state;
  ahead.restore(encodeState(state), state.index);
  const log = { propose: async () => first.index + at };
  return await ahead.submit(log, command, { signal });
}

const cases: readonly {
  readonly title: string;
  readonly command: Command;
  readonly entries: readonly Command[];
  readonly at: number;
  readonly kind: "accepted" | "rejected";
}[] = [
  { title: "a new service", command: put("a"), entries: [put("a")], at: 1, kind: "accepted" },
  {
    title: "an update followed by another",
    command: put("b"),
    entries: [put("a"), put("b"), put("c")],
    at: 2,
    kind: "accepted",
  },
  {
    title: "a scale that was later overwritten",
    command: scale(7),
    entries: [put("a"), scale(7), put("b")],
    at: 2,
    kind: "rejected",
  },
  {
    title: "a scale that still holds",
    command: scale(7),
    entries: [put("a"), scale(7), restart],
    at: 2,
    kind: "accepted",
  },
  { title: "a removal", command: remove, entries: [put("a"), remove], at: 2, kind: "accepted" },
  { title: "a restart", command: restart, entries: [put("a"), restart], at: 2, kind: "accepted" },
  {
    title: "an update that left no trace",
    command: put("b"),
    entries: [put("a"), put("b"), remove, put("c")],
    at: 2,
    kind: "rejected",
  },
];

for (const { title, command, entries, at, kind } of cases) {
  t.test(`when a snapshot covers its entry, ${title} is ${kind}`, async (t) => {
    t.match(await outcomeOf(command, entries, at), { kind });
  });
}

t.test("without a trace of its entry, a command is accepted if the state matches it", async (t) => {
  const stop: Command = { ...restart, action: "stop" };
  const specs = [serviceSpec(), serviceSpec({ name: "db" })];
  const both: Command = { kind: "put_services", specs, nowMs };
  const clear: Command = { kind: "remove_namespace", namespace: "shop" };
  for (const [name, command, entries, kind] of [
    ["both services exist", both, [both], "accepted"],
    ["one of two exists", both, [both, remove], "rejected"],
    [
      "one of two is gone",
      { ...remove, services: specs.map(serviceKeyOf) },
      [both, remove],
      "rejected",
    ],
    ["the namespace is empty", clear, [], "accepted"],
    ["the namespace is not empty", clear, [both], "rejected"],
    ["the replicas are stopped", scale(3), [both, stop], "rejected"],
    ["there is nothing to scale", scale(3), [], "rejected"],
    ["a restart cannot be seen", restart, [both], "rejected"],
    ["nor can that of a deploy", { ...both, restart: specs.map(serviceKeyOf) }, [both], "rejected"],
  ] as const) {
    t.equal((await outcomeOf(command, entries, -1)).kind, kind, name);
  }
  t.strictSame(
    await outcomeOf(stop, [both, stop], 2),
    { kind: "accepted", index: 3 },
    "a version is a trace",
  );
  t.equal((await outcomeOf(both, [both, remove], 1)).kind, "accepted", "one trace is enough");
});
