import { unpack } from "msgpackr";
import t from "tap";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  apply,
  type ClusterState,
  ClusterStore,
  type Command,
  checkVersionGates,
  clusterVersionOf,
  emptyClusterState,
  encodeCommand,
  maxClusterVersion,
  noObservations,
  type Observations,
} from "../../../src/model/state/index.ts";
import { applyAll, clusterNode, clusterOf, serviceSpec, template } from "../../builders.ts";
import { reportEntry } from "./reports.ts";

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

t.test("a gated feature is refused with the names of the nodes to upgrade", (t) => {
  const state = clusterOf("n1", "n2", "n3");
  const reports = new Map([
    reportEntry("n1", { rules: 6, skeinVersion: "0.2.0" }),
    reportEntry("n2", { skeinVersion: "0.1.0" }),
  ]);
  const observations: Observations = { ...noObservations, reports };
  const put = (host?: string): Command => {
    const test = { kind: "http", port: 80, path: "/", ...(host === undefined ? {} : { host }) };
    const times = { intervalMs: 1, timeoutMs: 1, retries: 1, startPeriodMs: 0, startIntervalMs: 1 };
    const checked = template({
      healthCheck: { test: test as { kind: "http" } & typeof test, ...times },
    });
    return { kind: "put_services", specs: [serviceSpec({ template: checked })], nowMs: 1 };
  };
  t.equal(
    checkVersionGates(put(), { state, observations }),
    undefined,
    "an ungated command passes",
  );
  t.equal(
    checkVersionGates(put("shop.example.com"), { state, observations }),
    "The host name of an HTTP health check requires a newer version of Skein on every node. Upgrade first: n2 (0.1.0), n3 (version unknown).",
  );
  t.equal(
    checkVersionGates(put("shop.example.com"), { state: { ...state, rules: 6 }, observations }),
    undefined,
    "once the version is raised, reports no longer matter",
  );
  t.end();
});

t.test(
  "a public-key token waits for the version raise, even if all nodes are upgraded",
  async (t) => {
    const reports = new Map([reportEntry("n1", { rules: 6 })]);
    const inputs = { state: clusterOf("n1"), observations: { ...noObservations, reports } };
    const token = {
      id: "k",
      role: "node",
      secretHash: "0".repeat(64),
      createdAtMs: 0,
      expiresAtMs: 1,
    } as const;
    t.equal(checkVersionGates({ kind: "put_token", token }, inputs), undefined);
    t.match(
      checkVersionGates(
        { kind: "put_token", token: { ...token, publicKey: "k".repeat(43) } },
        inputs,
      ),
      /^A public-key token .* All nodes have just been upgraded: try again\.$/,
    );
  },
);

t.test("a gated feature is detected in any container of a pod", async (t) => {
  const test = { kind: "http", port: 80, path: "/", host: "a.example" } as const;
  const times = { intervalMs: 1, timeoutMs: 1, retries: 1, startPeriodMs: 0, startIntervalMs: 1 };
  const others = [
    { ...template({ healthCheck: { test, ...times } }), name: "side", role: "companion" as const },
  ];
  const specs = [serviceSpec({ template: template({ pod: { main: "web", others } }) })];
  const inputs = { state: clusterOf("n1"), observations: noObservations };
  t.match(checkVersionGates({ kind: "put_services", specs, nowMs: 1 }, inputs), /^The host name/);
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

t.test(
  "a token that an older daemon would over-privilege requires the cluster version of 0.2",
  async (t) => {
    const reports = new Map([
      reportEntry("n1", { rules: maxClusterVersion }),
      reportEntry("n2", { rules: 3 }),
    ]);
    const state = { ...clusterOf("n1", "n2"), rules: 3 };
    const observations = { ...noObservations, reports };
    const token = {
      id: "k",
      role: "admin",
      secretHash: "0".repeat(64),
      createdAtMs: 0,
      expiresAtMs: 1,
    } as const;
    const commands: readonly Command[] = [
      { kind: "put_token", token: { ...token, role: "viewer" } },
      { kind: "put_token", token: { ...token, role: "deploy" } },
      { kind: "put_token", token: { ...token, namespaces: ["shop"] } },
      { kind: "put_token", token: { ...token, name: "ci" } },
      { kind: "name_cluster", name: "prod" },
    ];
    for (const command of commands) {
      t.match(
        checkVersionGates(command, { state, observations }),
        /Upgrade first: n2 \(0\.2\.0\)\.$/,
      );
      t.equal(
        checkVersionGates(command, { state: { ...state, rules: 6 }, observations }),
        undefined,
      );
    }
    t.equal(checkVersionGates({ kind: "put_token", token }, { state, observations }), undefined);
    const named = { ...state, rules: 4, name: "prod" };
    t.equal(decodeState(encodeState(named)).state.name, "prod", "a snapshot keeps the name");
  },
);
