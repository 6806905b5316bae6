import t from "tap";
import type { Session } from "../../../src/cli/session/session.ts";
import { reportChangedDefaults } from "../../../src/cli/upgrade/changed-defaults.ts";
import { assert } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { withoutRestartRules } from "../../../src/model/spec/restart-rules.ts";
import { withSameVersion } from "../../../src/model/state/objects/edit-objects.ts";
import { exportObjects } from "../../../src/model/state/objects/object-backup.ts";
import { findObject, hasRecord } from "../../../src/model/state/objects/stored-object.ts";
import { nodeDetail, quietSession } from "../../cli/views.ts";
import { parseValid } from "../../compose/parse.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { ingress, manifest, rule } from "../kubernetes/routes/fixture.ts";

const toThisRelease = [{ from: "0.5.0", to: "0.6.0+1a2b3c4d" }];
const reader = { image: "app:1", restart: "always", volumes: ["data:/www:ro"] };
const stopFirst = { deploy: { update_config: { order: "stop-first" } } };

function compile(services: object, data: object = {}): readonly ServiceSpec[] {
  return parseValid(JSON.stringify({ name: "shop", services, volumes: { data } })).services;
}

/** A session with a cluster of two nodes. Routes that are not named here list nothing. */
function connect(specs: readonly ServiceSpec[], maxVoters: number | null = 1, more = {}) {
  const responses: Record<string, unknown> = {
    listNodes: [
      nodeDetail({ id: "n1", name: "n1", role: "leader" }),
      nodeDetail({ id: "n2", name: "n2", role: "follower" }),
    ],
    listServices: specs.map((spec) => ({ spec })),
    doctor: {
      nodes: [
        {
          name: "n1",
          names: { way: "route", reason: "the daemon was started with --names route" },
        },
        { name: "n2", names: { way: "route", reason: "nft is not installed" } },
      ],
    },
    backup: { services: specs, storage: [], maxVoters },
    backupObjects: { objects: [] },
    backupAutomations: { records: [] },
    ...more,
  };
  const call = async (route: string) => responses[route] ?? [];
  const client = { call } as unknown as Session["client"];
  const notes: string[] = [];
  const session = quietSession(client, { note: (text) => notes.push(text) });
  return { session, notes };
}

async function listAffected(specs: readonly ServiceSpec[], change: RegExp) {
  const found = await reportChangedDefaults(connect(specs).session, toThisRelease);
  return found.find(({ message }) => change.test(message))?.affected ?? [];
}

t.test("an upgrade lists whom each default affects, when, and what keeps it", async (t) => {
  const { session, notes } = connect(compile({ web: { ...reader, ...stopFirst } }), null);
  await reportChangedDefaults(session, toThisRelease);
  const text = notes.join("");
  t.match(
    text,
    /^Defaults that change with the upgrade:\n(.*\n)* {2}n2\n.*cluster key.*skein voters 1/,
  );
  t.match(
    text,
    /next deploy.*:\n(.*\n)* {2}shop\/web\n.*start-first\. To keep .*order: stop-first/,
  );
  t.match(text, /next deploy, or at the next change of a Kubernetes object or in a Git source:/);
  t.match(
    text,
    /shop\/web\n.*exits with 0\..* whose file has `restart` or `deploy` does not change/,
  );
});

t.test("nothing is listed within a release, or for a rollback", async (t) => {
  const { session, notes } = connect([], null);
  await reportChangedDefaults(session, [{ from: "0.6.0", to: "0.6.1" }]);
  await reportChangedDefaults(session, [{ from: "0.6.0", to: "0.5.0" }]);
  t.strictSame(notes, []);
});

t.test("each default lists the services that it affects, and no others", async (t) => {
  const writer = { image: "app:1", volumes: ["data:/data"] };
  const database = { image: "mariadb:11", volumes: ["data:/var/lib/mysql"] };
  const restricted = { host: "web.test", allow: ["192.0.2.0/24"] };
  const nfs = { driver_opts: { type: "nfs", o: "addr=10.0.0.9", device: ":/data" } };
  const cases: readonly (readonly [RegExp, service: object, volume: object])[] = [
    [/is fenced/, writer, nfs],
    [/must masquerade/, { image: "vpn:1", cap_add: ["NET_ADMIN"] }, {}],
    [/private networks/, { image: "db:1", ports: ["5432:5432"] }, {}],
    [/private networks/, { image: "app:1", ports: ["9000:80"], "x-ingress": [restricted] }, {}],
    [/named volume/, { ...writer, deploy: { replicas: 2 } }, {}],
    [
      /writable file, folder or host path/,
      { image: "app:1", volumes: ["/srv/x:/x"], scale: 2 },
      {},
    ],
    [/external volume/, { ...writer, deploy: { mode: "global" } }, { external: true }],
    [/client's address/, { image: "app:1", ports: ["8080:80"] }, {}],
    [/stays on it/, database, {}],
    [/pauses the database/, database, {}],
    [/direct I\/O/, database, { "x-copies": 2 }],
  ];
  for (const [change, web, volume] of cases) {
    const specs = compile({ web, plain: { image: "app:1" } }, volume);
    t.strictSame(await listAffected(specs, change), ["shop/web"], change.source);
    t.strictSame(await listAffected(specs, /whole project/), ["shop"]);
  }
  const local = compile({ web: writer });
  for (const change of [/is fenced/, /named volume/, /whole project/, /cluster key/])
    t.strictSame(await listAffected(local, change), [], change.source);
});

t.test(
  "an upgrade lists the nodes that have only a route, unless that was asked for",
  async (t) => {
    t.strictSame(await listAffected([], /no service discovery/), ["n2"]);
  },
);

t.test("only the deploy that gives a service a new default says so", async (t) => {
  await using api = await KubeHarness.start();
  const deploy = async (web: object) => {
    const command = { kind: "put_services", specs: compile({ web }), nowMs: 0 } as const;
    api.sync();
    const caller = { author: "local", signal: api.deps.signal };
    const { warnings } = await api.deps.deployGate.preview([command], caller);
    api.cluster.submit(command);
    return warnings.filter((warning) => warning.includes("new default")).join("\n");
  };
  t.equal(await deploy({ ...reader, ...stopFirst }), "", "a new service");
  t.equal(await deploy({ ...reader, ...stopFirst }), "", "a file that keeps the old behavior");
  t.match(await deploy(reader), /^a new default applies to shop\/web .*`.*order: stop-first`\.$/);
  t.equal(await deploy(reader), "", "a later deploy");
});

t.test("an upgrade lists the work that will no longer repeat", async (t) => {
  const image = "app:1";
  const job = { image, deploy: { mode: "replicated-job" } };
  const services = {
    seed: { image },
    web: { image, ports: ["80:80"] },
    limited: { image, restart: "on-failure:2" },
    load: { ...job, secrets: ["key"] },
    other: job,
  };
  const file = { name: "shop", services, secrets: { key: { external: true } } };
  const specs = parseValid(JSON.stringify(file)).services;
  const stored = specs.map(withoutRestartRules);
  t.strictSame(await listAffected(stored, /exits with 0/), ["shop/seed"]);
  t.strictSame(await listAffected(stored, /last attempt/), ["shop/limited"]);
  t.strictSame(await listAffected(stored, /finished job/), ["shop/load"]);
  t.strictSame(await listAffected(specs, /exits with 0|last attempt/), [], "once deployed");
});

t.test("an upgrade lists the routes and classes whose clients change", async (t) => {
  const route = { host: "a.test", port: 80, basic_auth: [`ann:{SHA}${"A".repeat(27)}=`] };
  const compiled = compile({ web: { image: "app:1", "x-ingress": [route] } });
  const specs = compiled.map((spec) => ({
    ...spec,
    ingress: spec.ingress.map(({ https: _new, ...rule }) => rule),
  }));
  const saved = (kind: string, name: string, parent?: string) => ({
    object: { kind, namespace: "shop", name },
    record: parent && { type: "route", rules: [], parents: [{ namespace: "shop", name: parent }] },
  });
  const { session } = connect(specs, 1, {
    backup: { services: specs, storage: [], maxVoters: 1, hasObjects: true },
    backupObjects: {
      objects: [
        saved("Gateway", "edge"),
        saved("HTTPRoute", "a", "edge"),
        saved("HTTPRoute", "b", "x"),
      ],
    },
    listRoutes: [
      { host: "a.test", path: "/", keys: { allow: ["10.0.0.0/8"] } },
      { host: "b.test", path: "/", keys: { allow: ["private"] } },
    ],
    listRouteClasses: [
      { name: "nginx", access: "default" },
      { name: "office", access: "undecided" },
    ],
  });
  const found = await reportChangedDefaults(session, toThisRelease);
  const affectedBy = (change: RegExp) =>
    found.find(({ message }) => change.test(message))?.affected;
  t.strictSame(affectedBy(/`private` admits/), ["b.test/"]);
  t.strictSame(affectedBy(/only over HTTPS/), ["shop/web"]);
  t.strictSame(affectedBy(/A class that/), ["class office"]);
  t.strictSame(affectedBy(/its Gateway exists/), ["HTTPRoute shop/b"]);
});

t.test("an upgrade lists each Ingress with a password, and its next change says so", async (t) => {
  await using kube = await KubeHarness.start();
  const site = (name: string, settings = {}, tls = [{}]) => {
    const all = Object.entries({ "auth-type": "basic", "auth-secret": "users", ...settings });
    const annotations = all.map(([key, value]) => [`nginx.ingress.kubernetes.io/${key}`, value]);
    const spec = { tls, rules: [rule(`${name}.test`, "/", "a")] };
    return ingress(name, spec, Object.fromEntries(annotations));
  };
  await kube.apply(
    site("default"),
    site("forced", { "force-ssl-redirect": "true" }),
    site("plain", { "ssl-redirect": "false" }),
    site("no-tls", {}, []),
    ingress("open", { tls: [{}], rules: [rule("open.test", "/", "a")] }),
  );
  // Release 0.5 has stored no redirect for the default.
  const stored = findObject(kube.cluster.state, {
    kind: "Ingress",
    namespace: "default",
    name: "default",
  });
  assert(hasRecord(stored, "route"), "the Ingress has a route");
  const rules = stored.record.rules.map((each) => ({ ...each, tls: {} }));
  kube.cluster.state = withSameVersion(kube.cluster.state, {
    ...stored,
    record: { ...stored.record, rules },
  });
  kube.sync();
  const { session, notes } = connect([], 1, {
    backup: { services: [], storage: [], maxVoters: 1, hasObjects: true },
    backupObjects: { objects: exportObjects(kube.cluster.state) },
  });
  await reportChangedDefaults(session, toThisRelease);
  const [atUpgrade, atDeploy] = notes.join("").split("next deploy, or");
  t.match(atUpgrade, /\n {2}Ingress default\/forced\n.*An Ingress with a password.*ssl-redirect/);
  t.match(atDeploy, /\n {2}Ingress default\/default\n.*An Ingress with a password.*ssl-redirect/);
  const change = async (size: string) =>
    (await kube.tryApply(site("default", { "proxy-body-size": size }))).warnings;
  t.match(await change("1m"), /a new default applies.*ssl-redirect/);
  t.notMatch(await change("2m"), "new default");
});

t.test("an upgrade lists the open LoadBalancers that ask for a private address", async (t) => {
  await using kube = await KubeHarness.start();
  const spec = { type: "LoadBalancer", selector: { app: "a" }, ports: [{ port: 8097 }] };
  const lan = manifest("v1", "Service", "lan", { ...spec, loadBalancerIP: "192.168.1.50" });
  await kube.apply(lan, manifest("v1", "Service", "other", spec));
  // Release 0.5 has stored no limit.
  const objects = exportObjects(kube.cluster.state).map((saved) => ({
    ...saved,
    record: saved.record && { ...saved.record, allow: undefined },
  }));
  const { session, notes } = connect([], 1, { backupObjects: { objects } });
  await reportChangedDefaults(session, toThisRelease);
  t.match(notes.join(""), /\n {2}Service default\/lan\n.*asks for a private address/);
});
