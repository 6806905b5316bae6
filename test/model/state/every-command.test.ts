import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { encodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  type ClusterState,
  ClusterStore,
  findStoredValue,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, task, updateTasks } from "../../builders.ts";
import { everyCommand, specsIn } from "./every-command.ts";

t.test("every kind of command is accepted, and survives the log and a snapshot", async (t) => {
  const store = new ClusterStore();
  for (const command of everyCommand(() => store.state.get())) {
    const restored = decodeState(encodeState(store.state.get())).state;
    const index = restored.index + 1;
    const { state, outcome } = apply(restored, index, command);
    t.strictSame(outcome, { kind: "accepted", index }, command.kind);
    store.apply({ index, data: encodeCommand(command) });
    t.strictSame(store.state.get(), state, command.kind);
  }
});

t.test("no command touches a bystander whose names begin like those of its target", async (t) => {
  const namespace = "all_2";
  const value = { kind: "secret", name: "all_2_key" } as const;
  const running = task({ service: serviceKey(namespace, "db") });
  let state = applyAll(
    [
      { kind: "put_services", specs: specsIn(namespace), nowMs: 0 },
      { kind: "set_quota", namespace, quota: { tasks: 9 } },
      {
        kind: "put_value",
        value,
        version: 1,
        body: { kind: "sealed", key: "", box: "" },
        nowMs: 0,
      },
      { kind: "put_hosts", changes: [{ host: "all.test.test", seen: 0, record: {} }] },
      {
        kind: "put_token",
        token: {
          id: "all2",
          role: "admin",
          secretHash: "b".repeat(64),
          expiresAtMs: 2 ** 50,
          createdAtMs: 0,
        },
      },
      updateTasks({ create: [running] }),
    ],
    clusterOf("n1"),
  );
  const partsOf = (from: ClusterState) => [
    ...specsIn(namespace).map(({ name }) => from.services.get(serviceKey(namespace, name))),
    from.tasks.get(running.id),
    from.nodes.get(running.nodeId),
    from.addresses?.services.get(running.service),
    from.quotas?.get(namespace),
    from.https?.hosts.get("all.test.test"),
    from.tokens.get("all2"),
    findStoredValue(from, value),
  ];
  const before = partsOf(state);
  t.notOk(before.includes(undefined));
  for (const command of everyCommand(() => state)) {
    state = applyAll([command], state);
    t.strictSame(partsOf(state), before, command.kind);
  }
});
