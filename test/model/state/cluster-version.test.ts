import { unpack } from "msgpackr";
import t from "tap";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  apply,
  type ClusterState,
  ClusterStore,
  type Command,
  clusterVersionOf,
  emptyClusterState,
  encodeCommand,
  maxClusterVersion,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterNode } from "../../builders.ts";

const bootstrap: Command = { kind: "bootstrap", clusterId: "c1", node: clusterNode("n1") };

t.test("the cluster version starts at 1 and can only be raised", (t) => {
  const first = applyAll([bootstrap]);
  t.equal(clusterVersionOf(first), 1, "the start of every 0.1 log");
  const raised = applyAll([{ kind: "raise_rules", rules: 2 }], first);
  t.equal(clusterVersionOf(raised), 2);
  for (const version of [1, 2]) {
    const { state, outcome } = apply(raised, raised.index + 1, {
      kind: "raise_rules",
      rules: version,
    });
    t.match(outcome, { kind: "rejected", code: "conflict" });
    t.equal(clusterVersionOf(state), 2);
  }
  t.equal(
    clusterVersionOf(applyAll([{ ...bootstrap, rules: 2 }])),
    2,
    "bootstrap can set the version",
  );
  t.end();
});

t.test("a snapshot keeps the cluster version, and an older daemon refuses it", (t) => {
  const state: ClusterState = { ...emptyClusterState, index: 7, clusterId: "c1" };
  t.same(decodeState(encodeState(state)).state, state, "version 1, as 0.1 wrote it");
  const raised = { ...state, rules: maxClusterVersion };
  t.same(decodeState(encodeState(raised)).state, raised);
  const newer = encodeState({ ...state, rules: maxClusterVersion + 1 });
  t.throws(() => decodeState(newer), {
    message: `format ${maxClusterVersion + 1}, but this daemon reads only up to ${maxClusterVersion}. Upgrade it`,
  });
  t.end();
});

t.test("a daemon stops before applying an unsupported cluster version", (t) => {
  const store = new ClusterStore();
  store.apply({ index: 1, data: encodeCommand({ ...bootstrap, rules: maxClusterVersion }) });
  const data = encodeCommand({ kind: "raise_rules", rules: maxClusterVersion + 1 });
  t.throws(() => store.apply({ index: 2, data }), {
    message: new RegExp(`cluster version ${maxClusterVersion + 1}.*Upgrade it`),
  });
  t.equal(store.state.get().index, 1);
  t.end();
});

t.test("a snapshot omits unset keys, since older members hash these bytes", async (t) => {
  t.strictSame(Object.keys(unpack(encodeState(applyAll([bootstrap])))), [
    "formatVersion",
    "index",
    "clusterId",
    "nodes",
    "services",
    "tasks",
    "tokens",
    "removedNodes",
    "volumeHomes",
  ]);
});

t.test("a snapshot keeps the cluster's name", async (t) => {
  const named = { ...applyAll([bootstrap]), rules: 4, name: "prod" };
  t.equal(decodeState(encodeState(named)).state.name, "prod");
});
