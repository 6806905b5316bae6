import { pack } from "msgpackr";
import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { stateBeforeBootstrap } from "../../../src/model/state/cluster-state.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  type Command,
  emptyClusterState,
  encodeCommand,
  maxClusterVersion,
} from "../../../src/model/state/index.ts";
import { createStore } from "../../builders.ts";
import { put, stateAfter } from "./states.ts";

const refused: Command = { kind: "revoke_token", tokenId: "none" };

t.test("an observer is notified of accepted entries and snapshots", async (t) => {
  const store = createStore();
  const events: unknown[] = [];
  store.setObservers({
    applied: ({ before, after, command, atMs }) =>
      events.push([command.kind, before.index, after.index, atMs]),
    restored: (before, after) => events.push(["restored", before.index, after.index]),
    snapshotTaken: (index) => events.push(["snapshot", index]),
  });
  store.apply({ index: 1, data: encodeCommand(refused) });
  store.apply({ index: 2, data: Uint8Array.of(1) });
  store.apply({ index: 3, data: encodeCommand(put(), 70) });
  store.restore(store.snapshot(), 9);
  t.strictSame(events, [
    ["put_services", 2, 3, 70],
    ["snapshot", 3],
    ["restored", 3, 9],
  ]);
});

t.test("no entry is applied twice", async (t) => {
  const store = createStore();
  const entry = { index: 1, data: encodeCommand(refused) };
  store.apply(entry);
  t.throws(() => store.apply(entry), { message: /entry 1 comes after the applied 1/ });
});

t.test("proposedAtMs follows the last entry and is cleared by a restore", async (t) => {
  const store = createStore();
  const seen = [50, 40, undefined, 60].map((atMs, i) => {
    store.apply({ index: i + 1, data: encodeCommand(refused, atMs) });
    return store.proposedAtMs;
  });
  store.restore(encodeState(stateAfter(put())), 9);
  t.strictSame([...seen, store.proposedAtMs], [50, 40, undefined, 60, undefined]);
});

t.test("check validates a snapshot without restoring it", async (t) => {
  const store = createStore();
  store.check(encodeState(stateAfter(put())));
  t.strictSame(store.state.get(), emptyClusterState);
  t.throws(() => store.check(encodeState({ ...emptyClusterState, rules: maxClusterVersion + 1 })), {
    message: /Upgrade it/,
  });
});

t.test(
  "a snapshot keeps removed nodes and volume locations, and an early one without them decodes",
  async (t) => {
    const state = {
      ...stateAfter({ kind: "remove_node", nodeId: nodeId("n2") }),
      volumeHomes: new Map([["data#1", nodeId("n1")]]),
    };
    t.strictSame(decodeState(encodeState(state)).state, state);
    const early = {
      formatVersion: 1,
      index: 0,
      clusterId: "",
      nodes: [],
      services: [],
      tasks: [],
      tokens: [],
    };
    t.strictSame(decodeState(pack(early)).state, stateBeforeBootstrap);
  },
);
