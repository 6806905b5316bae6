import { unpack } from "msgpackr";
import t from "tap";
import { stateBeforeBootstrap } from "../../../src/model/state/cluster-state.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { minClusterVersion } from "../../../src/model/state/fsm/upgrade-path.ts";
import {
  type ClusterState,
  ClusterStore,
  clusterVersionOf,
  encodeCommand,
  maxClusterVersion,
  preview,
} from "../../../src/model/state/index.ts";
import { bootstrap, clusterAtVersion, clusterOf } from "../../builders.ts";

t.test(
  "the cluster version is only raised, and to this release's only from the one before",
  async (t) => {
    for (let from = 1; from <= maxClusterVersion; from += 1) {
      for (let to = 1; to <= maxClusterVersion; to += 1) {
        const raise = { kind: "raise_rules", rules: to } as const;
        const { state, outcome } = preview(clusterAtVersion(from, "n1"), raise);
        const isAllowed = to > from && (to <= minClusterVersion || from >= minClusterVersion);
        t.strictSame(
          [outcome.kind, clusterVersionOf(state)],
          isAllowed ? ["accepted", to] : ["rejected", from],
          `from ${from} to ${to}`,
        );
      }
    }
  },
);

t.test("a snapshot keeps the cluster version, and an older daemon refuses it", (t) => {
  const state: ClusterState = { ...stateBeforeBootstrap, index: 7, clusterId: "c1" };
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
  store.apply({ index: 1, data: encodeCommand(bootstrap) });
  const data = encodeCommand({ kind: "raise_rules", rules: maxClusterVersion + 1 });
  t.throws(() => store.apply({ index: 2, data }), {
    message: new RegExp(`cluster version ${maxClusterVersion + 1}.*Upgrade it`),
  });
  t.equal(store.state.get().index, 1);
  t.end();
});

t.test("a snapshot omits unset keys, since older members hash these bytes", async (t) => {
  t.strictSame(Object.keys(unpack(encodeState(clusterAtVersion(1, "n1")))), [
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
  const named = { ...clusterOf("n1"), name: "prod" };
  t.equal(decodeState(encodeState(named)).state.name, "prod");
});
