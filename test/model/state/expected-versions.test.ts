import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command, ExpectedVersions } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";
import { describeOutcome } from "./states.ts";

const web = serviceKey("shop", "web");
const nowMs = 1_000;

function up(image: string, expected?: ExpectedVersions): Command {
  const specs = [serviceSpec({ template: template({ image }) })];
  return { kind: "put_services", specs, nowMs, ...(expected === undefined ? {} : { expected }) };
}

/** Entry 2 creates the service and entry 3 changes it. */
const present = applyAll([up("web:1"), up("web:2")], clusterOf("n1"));
const absent = clusterOf("n1");

const scale = (replicas: number, expected: ExpectedVersions): Command => ({
  kind: "scale_service",
  service: web,
  replicas,
  nowMs,
  expected,
});
const remove = (expected: ExpectedVersions): Command => ({
  kind: "remove_services",
  services: [web],
  expected,
});
const rollBack = (expected: ExpectedVersions): Command => ({
  kind: "roll_back_service",
  service: web,
  nowMs,
  expected,
});

const seen = { [web]: [3] };
const old = { [web]: [2] };
const none = { [web]: [0] };

for (const [what, state, command, outcome] of [
  ["update at the expected version", present, up("web:3", seen), "accepted"],
  ["update based on an older version", present, up("web:3", old), "conflict"],
  ["update without expected versions", present, up("web:3"), "accepted"],
  ["outdated update that changes nothing", present, up("web:2", old), "accepted"],
  [
    "update that expects one of several versions",
    present,
    up("web:3", { [web]: [2, 3] }),
    "accepted",
  ],
  ["create when the service exists by now", present, up("web:3", none), "conflict"],
  ["create when the service does not exist", absent, up("web:3", none), "accepted"],
  ["update of a removed service", absent, up("web:3", seen), "conflict"],
  ["scale at the expected version", present, scale(9, seen), "accepted"],
  ["scale based on an older version", present, scale(9, old), "conflict"],
  ["outdated scale to the current count", present, scale(3, old), "accepted"],
  ["remove at the expected version", present, remove(seen), "accepted"],
  ["remove based on an older version", present, remove(old), "conflict"],
  ["remove when the service is already gone", absent, remove(seen), "accepted"],
  ["rollback at the expected version", present, rollBack(seen), "accepted"],
  ["rollback based on an older version", present, rollBack(old), "conflict"],
] as const) {
  t.test(`${what}: ${outcome}`, async (t) => {
    const applied = apply(state, state.index + 1, command);
    const code = applied.outcome.kind === "rejected" ? applied.outcome.code : "accepted";
    t.equal(code, outcome);
    if (code === "conflict") t.equal(applied.state.services, state.services, "nothing changed");
  });
}

t.test("a conflict message says how the service changed", async (t) => {
  const stop: Command = {
    kind: "steer_service",
    service: web,
    action: "stop",
    nowMs,
    expected: old,
  };
  t.equal(
    describeOutcome(present, stop),
    "conflict: shop/web was changed in the meantime: it is now at revision 2 (log index 3). Changes: image web:1 -> web:2. Now: replicas 3.",
  );
  t.equal(
    describeOutcome(absent, up("web:3", seen)),
    "conflict: shop/web was removed in the meantime.",
  );
});

t.test("a service without an expected version must not exist", async (t) => {
  t.equal(describeOutcome(absent, up("web:3", {})), "accepted");
  t.match(describeOutcome(present, up("web:3", {})), /^conflict/);
});
