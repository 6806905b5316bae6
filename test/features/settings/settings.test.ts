import { join } from "node:path";
import { Command } from "commander";
import t from "tap";
import { addDaemonCommand } from "../../../src/cli/daemon-commands.ts";
import { listLeaderPrograms } from "../../../src/features/settings/leader-needs.ts";
import { planAdoption } from "../../../src/features/settings/plan-adoption.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { clusterSettingsName } from "../../../src/model/state/automation/cluster-settings.ts";
import {
  type SettingValues,
  settingNames,
} from "../../../src/model/state/automation/setting-names.ts";
import {
  clusterSettingsOf,
  findSettingDifferences,
} from "../../../src/model/state/automation/settings-drift.ts";
import { chooseIssuer } from "../../../src/model/state/certificates/issuer-choice.ts";
import {
  type ClusterState,
  maxClusterVersion,
  noObservations,
} from "../../../src/model/state/index.ts";
import { readSettings } from "../../../src/node/settings.ts";
import { followSharedSettings, reportOwnValues } from "../../../src/node/shared-settings.ts";
import { applyAll, clusterOf } from "../../builders.ts";
import { reportEntry } from "../../model/state/reports.ts";

/** The flags of each node. Undefined for one that has not reported. */
type Flags = Readonly<Record<string, SettingValues | undefined>>;

const empty: ClusterState = { ...clusterOf("n1"), rules: maxClusterVersion };
const lan = { trustedProxy: "10.0.0.1" };
const other = { trustedProxy: "10.0.0.2" };

function withSettings(spec: SettingValues, state = empty): ClusterState {
  return applyAll([{ kind: "put_automation", record: { ...clusterSettingsName, spec } }], state);
}

function clusterWith(flags: Flags, state = empty) {
  const reports = Object.entries(flags).flatMap(([name, settings]) => {
    const [, report] = reportEntry(name);
    return settings ? [[nodeId(name), { ...report, httpsPort: 443, settings }] as const] : [];
  });
  return {
    state: { ...state, nodes: clusterOf(...Object.keys(flags)).nodes },
    observations: { ...noObservations, reports: new Map(reports) },
  };
}

/** Returns the cluster's settings after the leader has seen each of these situations in turn. */
function adopt(steps: readonly Flags[], initial = empty): SettingValues {
  let state = initial;
  for (const flags of steps) {
    const cluster = clusterWith(flags, state);
    const command = planAdoption(cluster);
    state = applyAll(command ? [command] : [], cluster.state);
    if (planAdoption({ ...cluster, state })) throw new Error("the adoption does not settle");
  }
  return clusterSettingsOf(state);
}

t.test("a flag becomes the cluster's setting only if every node has it", async (t) => {
  t.strictSame(adopt([{ n1: lan, n2: lan }]), lan);
  t.strictSame(adopt([{ n1: lan, n2: {} }]), {}, "not on one node alone");
  t.strictSame(adopt([{ n1: lan, n2: other }]), {}, "not if they disagree");
  t.strictSame(adopt([{ n1: lan, n2: undefined }]), {}, "not while a node is silent");
  t.strictSame(adopt([{ n1: lan }], withSettings(other)), other, "not over an admin's value");
  const settings = readSettings({ outboundProxy: "http://ann:secret@proxy.test:3128" }, {});
  const reported = reportOwnValues(settings);
  t.strictSame(reported, { outboundProxy: "http://***@proxy.test:3128" });
  t.strictSame(adopt([{ n1: reported }]), {}, "not with a password");
});

t.test("an adopted setting follows the flags that it came from", async (t) => {
  const joined = [{ n1: lan }, { n1: lan, n2: {} }];
  t.strictSame(adopt(joined), lan, "a new node inherits it");
  t.strictSame(adopt([...joined, { n1: other, n2: {} }]), other, "it changes with the flag");
  const dropped = { n1: {}, n2: {} };
  t.strictSame(
    adopt([{ n1: lan, n2: lan }, { n1: {}, n2: lan }, dropped]),
    {},
    "it ends with the last flag",
  );
  t.strictSame(adopt([...joined, dropped]), lan, "unless a node's allow-lists have inherited it");
  const email = { issuerEmail: "admin@example.com" };
  t.strictSame(adopt([{ n1: email }, { n1: email, n2: {} }, dropped]), {}, "other settings end");
  const off = { trustedProxy: "off" };
  t.strictSame(adopt([...joined, { n1: off, n2: {} }]), lan, "one node's off is its own");
  t.strictSame(adopt([...joined, { n1: undefined, n2: {} }]), lan, "it outlasts an outage");
  t.strictSame(adopt([...joined, { n2: {} }, { n2: {} }]), lan, "it outlasts the node");
  const replaced = [{ n1: email }, { n1: email, n2: {} }, { n2: {} }];
  t.strictSame(adopt(replaced), email, "so do other settings");
});

t.test("only a difference that matters is reported", async (t) => {
  const differences = (flags: Flags, spec: SettingValues = {}) =>
    findSettingDifferences(clusterWith(flags, withSettings(spec))).map(
      ({ name, nodes }) => `${name} ${nodes.join()}`,
    );
  const proxy = (outboundProxy: string) => ({ outboundProxy });
  t.strictSame(differences({ n1: lan, n2: {} }), ["trustedProxy n1"]);
  t.strictSame(differences({ n1: lan, n2: {} }, lan), [], "an inherited value is the same");
  t.strictSame(differences({ n1: lan, n2: other }, lan), ["trustedProxy n2"]);
  t.strictSame(differences({ n1: other }, lan), ["trustedProxy n1"], "overridden everywhere");
  t.strictSame(differences({ n1: lan, n2: undefined }), [], "an older daemon reports none");
  t.strictSame(differences({ n1: { dnsHook: "/hook" }, n2: {} }), ["dnsHook n1"]);
  t.strictSame(differences({ n1: proxy("http://a:1"), n2: {} }), ["outboundProxy n1"]);
  t.strictSame(differences({ n1: proxy("http://a:1"), n2: proxy("http://b:1") }), []);
  t.strictSame(differences({ n1: proxy("http://a:1"), n2: proxy("off") }), []);
});

t.test("the cluster's issuer applies if no node has the flag", async (t) => {
  t.equal(chooseIssuer(clusterWith({ n1: {} }, withSettings({ issuer: "local" }))), "local");
});

t.test("a node's flags take precedence, and it starts with what it last knew", async (t) => {
  await using resources = new AsyncDisposableStack();
  const path = join(t.testdir(), "settings.json");
  const state = new Cell(empty);
  const start = (flags = {}, clusterId = "c1") => {
    const settings = readSettings(flags, {});
    return followSharedSettings({
      settings,
      state,
      path,
      clusterId,
      logger: silentLogger,
      resources,
    });
  };
  const running = start();
  const older = withSettings(other);
  state.set(withSettings({ ...lan, proxyProtocol: "443" }, older));
  t.strictSame(running.get().trustedProxies, ["10.0.0.1"]);
  t.strictSame(running.get().proxyProtocolPorts, [443]);

  state.set(empty);
  const restarted = start();
  t.strictSame(restarted.get().trustedProxies, ["10.0.0.1"], "before the log is replayed");
  t.strictSame(start({ trustedProxy: ["private"] }).get().trustedProxies, ["private"]);
  t.equal(start({ trustedProxy: ["off"] }).get().trustedProxies, undefined);
  t.equal(start({ proxyProtocol: "off" }).get().proxyProtocolPorts, undefined);
  t.equal(start({}, "c2").get().trustedProxies, undefined, "not in another cluster");
  state.set(older);
  t.strictSame(restarted.get().trustedProxies, ["10.0.0.1"], "while the log is replayed");
});

t.test("a voter needs the hooks and programs that the leader runs", async (t) => {
  const address = { hook: { command: ["/etc/address-hook", "-v"] }, constraints: [] };
  const source = {
    url: "git@git.test:app",
    ref: "refs/heads/main",
    path: ".",
    intervalMs: 1_000,
    prunes: true,
    selfHeals: false,
    isSuspended: false,
  };
  const state = applyAll(
    [
      { kind: "put_automation", record: { kind: "publicAddress", name: "cluster", spec: address } },
      { kind: "put_automation", record: { kind: "source", name: "app", spec: source } },
    ],
    empty,
  );
  t.strictSame(
    [...listLeaderPrograms(state, "/etc/dns-hook").keys()],
    ["/etc/dns-hook", "/etc/address-hook", "git", "ssh"],
  );
});

t.test("node settings set has a flag for each setting", async (t) => {
  let command: Command | undefined = new Command();
  addDaemonCommand(command, { version: "0.0.0", mainPath: "/skein/src/main.mjs" });
  for (const name of ["node", "settings", "set"])
    command = command?.commands.find((each) => each.name() === name);
  const flags = command?.options.map((option) => option.attributeName());
  t.strictSame(flags?.slice(0, settingNames.length + 1), [...settingNames, "outboundProxyFile"]);
});
