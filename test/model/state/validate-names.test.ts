import t from "tap";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { type Command, encodeCommand } from "../../../src/model/state/index.ts";
import {
  validateNamespaceName,
  validateServiceName,
} from "../../../src/model/state/validate-names.ts";
import { clusterOf, createStore, serviceSpec } from "../../builders.ts";

const { signal } = new AbortController();

/** A store with a log that commits everything at once. */
function storeWithLog() {
  const store = createStore();
  const proposed: Uint8Array[] = [];
  const propose = async (data: Uint8Array) => {
    const index = proposed.push(data);
    store.apply({ index, data });
    return index;
  };
  return { store, proposed, log: { propose } };
}

const put = (spec: Parameters<typeof serviceSpec>[0]): Command => ({
  kind: "put_services",
  specs: [serviceSpec(spec)],
  nowMs: 1,
});

t.test("an invalid name is rejected before it reaches the log", async (t) => {
  const { store, proposed, log } = storeWithLog();
  const cases: readonly (readonly [Command, RegExp])[] = [
    [put({ namespace: "prod/eu" }), /Invalid namespace name "prod\/eu"/],
    [put({ namespace: "" }), /Invalid namespace name ""/],
    [put({ name: "web/2" }), /Invalid service name "web\/2"/],
    [
      { kind: "set_quota", namespace: "ST AG", quota: { tasks: 1 } },
      /Invalid namespace name "ST AG"/,
    ],
  ];
  for (const [command, message] of cases) {
    t.match(await store.submit(log, command, { signal }), { code: "invalid", message });
  }
  t.equal(proposed.length, 0);
  t.match(await store.submit(log, put({}), { signal }), { kind: "accepted" });
});

t.test(
  "an invalid name committed by an earlier version still applies, and can be removed",
  async (t) => {
    const { store, log } = storeWithLog();
    const committed = encodeCommand(put({ namespace: "prod/eu" }));
    await log.propose(committed);
    const { state } = apply(clusterOf(), 1, put({ namespace: "prod/eu" }));
    t.strictSame(store.state.get().services, state.services);
    const removal: Command = { kind: "remove_namespace", namespace: "prod/eu" };
    t.match(await store.submit(log, removal, { signal }), { kind: "accepted" });
    t.equal(store.state.get().services.size, 0);
  },
);

t.test("names are limited to 63 characters, and an error quotes at most 80", async (t) => {
  for (const validate of [validateNamespaceName, validateServiceName]) {
    const good = ["a", "0_a-b", "a".repeat(63)];
    t.strictSame(
      [...good, "-a", "a!", "a".repeat(64)].filter((name) => validate(name) === undefined),
      good,
    );
    t.match(validate("a".repeat(81)), /^Invalid \w+ name "a{80}": /);
  }
});

t.test("an invalid name is detected after a valid one", async (t) => {
  const { store, log } = storeWithLog();
  const specs = [serviceSpec(), serviceSpec({ name: "a/b" })];
  t.match(await store.submit(log, { kind: "put_services", specs, nowMs: 1 }, { signal }), {
    code: "invalid",
  });
});
