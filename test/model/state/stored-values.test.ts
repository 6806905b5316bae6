import t from "tap";
import { buildPromotedSpec } from "../../../src/api/views/promotion.ts";
import { randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { valueMountsOf } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  type ClusterState,
  type Command,
  decodeCommand,
  encodeCommand,
  findStoredValue,
  findValueVersion,
  lastVersion,
  placeholderValueCommands,
} from "../../../src/model/state/index.ts";
import { applyAll, serviceSpec, template } from "../../builders.ts";
import { describeOutcome, put, stateAfter, web, webAfter } from "./states.ts";

const db = { kind: "secret", name: "shop_db" } as const;
const declared = { isStaged: true, goesWithUsers: true } as const;
const remove: Command = { kind: "remove_value", value: db };
const down: Command = { kind: "remove_services", services: [web] };
const rollBack: Command = { kind: "roll_back_service", service: web, nowMs: 9 };
/** Any plan prunes old revisions. */
const emptyPlan: Command = {
  kind: "update_tasks",
  basedOn: {},
  create: [],
  stop: [],
  forget: [],
  rollouts: [],
};

function set(version: number, more: object = {}): Command {
  const body = { kind: "sealed", key: `key ${version}`, box: "box" } as const;
  return { kind: "put_value", value: db, version, body, nowMs: 7, ...more };
}
const specUsing = (version: number, name = "web") =>
  serviceSpec({ name, template: template({ values: [{ ...db, version, target: "/db" }] }) });
const use = (version: number, name?: string) => put(specUsing(version, name));
const used = ({ services }: ClusterState) =>
  [...services.values()].map(({ spec }) => spec.template.values?.[0]?.version);
const kept = (state: ClusterState) =>
  findStoredValue(state, db)?.versions.flatMap(({ version, body }) => (body ? version : []));

t.test("a new secret version gives exactly its users a new revision, in one entry", async (t) => {
  const state = stateAfter(set(1), use(1), use(1, "api"), put({ name: "other" }), set(2));
  t.strictSame(used(state), [2, 2, undefined]);
  t.strictSame(
    [...state.services.values()].map(({ revision }) => revision),
    [2, 2, 1],
  );
  t.match(
    describeOutcome(state, set(2)),
    /^conflict/,
    "the second of two concurrent writes conflicts",
  );
  t.match(describeOutcome(state, set(1, { body: undefined })), /^conflict/);
});

t.test("a staged version changes nothing until a service refers to it", async (t) => {
  const staged = stateAfter(set(1), use(1), use(1, "api"), set(2, declared));
  t.strictSame([used(staged), findStoredValue(staged, db)?.current], [[1, 1], 1]);
  t.strictSame(used(applyAll([use(2)], staged)), [2, 2]);
});

t.test("no service can refer to a missing secret or version", async (t) => {
  const { state, outcome } = apply(stateAfter(set(1)), 9, use(2));
  t.match(outcome, { code: "not_found", message: "Version 2 of secret shop_db" });
  t.strictSame([state.services.size, state.index], [0, 9]);
  t.match(describeOutcome(stateAfter(set(1), use(1)), remove), "is in use by shop/web");
  t.match(describeOutcome(stateAfter(set(1), use(1), put(), remove), rollBack), /^not_found/);
  const specs = [specUsing(1), specUsing(3, "api")];
  const withPlaceholders = stateAfter(...placeholderValueCommands(stateAfter(), specs));
  t.equal(
    describeOutcome(withPlaceholders, { kind: "put_services", specs, nowMs: 1 }),
    "accepted",
    "except in a dry run",
  );
});

t.test(
  "a secret from a manifest is removed with its last user, but one set by a user stays",
  async (t) => {
    t.equal(stateAfter(set(1, declared), use(1), down).values, undefined);
    t.strictSame(kept(stateAfter(set(1, declared), use(1), use(1, "api"), down)), [1]);
    t.strictSame(kept(stateAfter(set(1, declared), use(1), set(2), down)), [2]);
    t.strictSame(kept(stateAfter(set(1), use(1), set(2, declared), down)), [1, 2]);
  },
);

t.test("after random commands, exactly the needed versions are kept", async (t) => {
  const random = seededRandom(20);
  let state = stateAfter(set(1));
  const failedSteps: number[] = [];
  for (let step = 0; step < 1_000; step += 1) {
    const last = lastVersion(findStoredValue(state, db));
    const choices = [
      set(last + 1),
      set(last + 1, declared),
      use(last),
      use(last, "api"),
      rollBack,
      down,
    ];
    ({ state } = apply(state, state.index + 1, choices[randomBelow(random, 8)] ?? emptyPlan));
    const templates = [...state.services.values()].flatMap((each) => [...each.templates.values()]);
    const needed = new Set(templates.flatMap(valueMountsOf).map(({ version }) => version));
    needed.add(findValueVersion(state, db)?.version).add(lastVersion(findStoredValue(state, db)));
    if (needed.symmetricDifference(new Set(kept(state))).size > 0) failedSteps.push(step);
  }
  t.strictSame(failedSteps, []);
  t.ok((findStoredValue(state, db)?.versions.length ?? 0) < 40);
  t.strictSame(decodeState(encodeState(state)).state.values, state.values);
});

t.test("stored value commands round-trip", async (t) => {
  for (const command of [set(1, { ...declared, isTemplate: true, labels: { a: "b" } }), remove]) {
    t.strictSame(decodeCommand(encodeCommand(command)), command);
  }
});

t.test("a promoted service gets the secrets of its new namespace", async (t) => {
  const spec = buildPromotedSpec(webAfter(set(1), use(1)), undefined, {
    namespace: "prod",
    isWhole: true,
  });
  t.strictSame(spec.template.values, [{ kind: "secret", name: "prod_db", target: "/db" }]);
});
