import t from "tap";
import type { Session } from "../../../src/cli/session/session.ts";
import { reportChangedDefaults } from "../../../src/cli/upgrade/changed-defaults.ts";
import { assert } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { withoutRestartRules } from "../../../src/model/spec/restart-rules.ts";
import { withSameVersion } from "../../../src/model/state/objects/edit-objects.ts";
import { exportObjects } from "../../../src/model/state/objects/object-backup.ts";
import { findObject, hasRecord } from "../../../src/model/state/objects/stored-object.ts";
import { quietSession } from "../../cli/views.ts";
import { parseValid } from "../../compose/parse.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { ingress, rule } from "../kubernetes/routes/fixture.ts";

const to07 = [{ from: "0.6.0", to: "0.7.0+1a2b3c4d" }];
const reader = { image: "app:1", restart: "always", volumes: ["data:/www:ro"] };
const stopFirst = { deploy: { update_config: { order: "stop-first" } } };

function compile(services: object, data: object = {}): readonly ServiceSpec[] {
  return parseValid(JSON.stringify({ name: "shop", services, volumes: { data } })).services;
}

/** A session with a cluster that has these services and objects. Other routes list nothing. */
function connect(specs: readonly ServiceSpec[], objects: readonly object[] = [], backup = {}) {
  const responses: Record<string, unknown> = {
    listServices: specs.map((spec) => ({ spec })),
    backup: { services: specs, hasObjects: objects.length > 0, ...backup },
    backupObjects: { objects },
    listTrustRules: { rules: [] },
  };
  const call = async (route: string) => responses[route] ?? [];
  const client = { call } as unknown as Session["client"];
  const notes: string[] = [];
  const session = quietSession(client, { note: (text) => notes.push(text) });
  return { session, notes, responses };
}

async function listAffected(specs: readonly ServiceSpec[], change: RegExp) {
  const found = await reportChangedDefaults(connect(specs).session, to07);
  return found.find(({ message }) => change.test(message))?.affected ?? [];
}

t.test("an upgrade lists whom each default affects, when, and what keeps it", async (t) => {
  const { session, notes } = connect(compile({ web: { ...reader, ...stopFirst } }));
  await reportChangedDefaults(session, to07);
  const text = notes.join("");
  t.match(
    text,
    /next deploy.*:\n(.*\n)* {2}shop\/web\n.*start-first\. To keep .*order: stop-first/,
  );
  t.match(text, /next deploy, or at the next change of a Kubernetes object or in a Git source:/);
  t.match(
    text,
    /shop\/web\n.*exits with 0.* whose file has a restart policy, `replicas` or `mode` does not change/,
  );
});

t.test("an upgrade lists the trust rules that may stop admitting people", async (t) => {
  const { session, responses } = connect([]);
  const claims = ["preferred_username", "email", "groups"];
  const rules = claims.map((name) => ({ name, clientId: "cli", claims: [{ name, value: "a" }] }));
  responses["listTrustRules"] = { rules };
  const found = await reportChangedDefaults(session, to07);
  t.strictSame(
    found.map(({ affected }) => affected),
    [["trust rule preferred_username"], ["trust rule email"]],
  );
});

t.test("nothing is listed within a release, or for a rollback", async (t) => {
  const { session, notes } = connect(compile({ web: { ...reader, ...stopFirst } }));
  await reportChangedDefaults(session, [{ from: "0.7.0", to: "0.7.1" }]);
  await reportChangedDefaults(session, [{ from: "0.7.0", to: "0.6.0" }]);
  t.strictSame(notes, []);
});

t.test("each default lists the services that it affects, and no others", async (t) => {
  const database = { image: "mariadb:11", volumes: ["data:/var/lib/mysql"], ports: ["3306:3306"] };
  const specs = compile({ db: database, plain: { image: "app:1" } }, { "x-copies": 2 });
  t.strictSame(await listAffected(specs, /direct I\/O/), ["shop/db"]);
  t.strictSame(await listAffected(specs, /private networks/), [], "0.6 has deployed it");
  const marked = specs.map((spec) =>
    spec.name === "db" ? { ...spec, keepsPortsOpen: true as const } : spec,
  );
  t.strictSame(await listAffected(marked, /private networks/), ["shop/db"]);
});

t.test("an upgrade lists the ports that a deleted route keeps private", async (t) => {
  const formerRoutes = [{ name: "a.test/", published: 9000, target: 80 }];
  const specs = compile({ web: { image: "app:1" }, other: { image: "app:1" } }).map((spec) =>
    spec.name === "web" ? { ...spec, formerRoutes } : spec,
  );
  const name = (kind: string, name: string) => ({ object: { kind, namespace: "shop", name } });
  const { session } = connect(specs, [
    { ...name("Service", "lb"), record: { type: "frontend", ports: [], formerRoutes } },
    { ...name("Service", "other"), record: { type: "frontend", ports: [] } },
    { ...name("Deployment", "app"), spec: { formerRoutes } },
  ]);
  const found = await reportChangedDefaults(session, to07);
  t.strictSame(found.find(({ message }) => message.includes("deleted route"))?.affected, [
    "Deployment shop/app",
    "Service shop/lb",
    "shop/web",
  ]);
});

t.test("an upgrade lists the ports 9200 that the next deploy opens", async (t) => {
  const specs = compile({
    web: { image: "app:1", ports: ["19200:9200"] },
    named: { image: "app:1", ports: ["0.0.0.0:19201:9200"] },
    search: { image: "elasticsearch:8", ports: ["9200:9200"] },
  });
  const frontend = (name: string, port: object) => ({
    object: { kind: "Service", namespace: "shop", name },
    record: { type: "frontend", ports: [{ port: 80, target: 9200, ...port }] },
  });
  const { session } = connect(specs, [frontend("lb", { nodePort: 30_001 }), frontend("inner", {})]);
  const found = await reportChangedDefaults(session, to07);
  t.strictSame(found.find(({ message }) => message.includes("9200"))?.affected, [
    "Service shop/lb",
    "shop/web",
  ]);
});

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
  const services = {
    seed: { image },
    web: { image, ports: ["80:80"] },
    limited: { image, restart: "on-failure:2" },
  };
  const specs = compile(services);
  const stored = specs.map(withoutRestartRules);
  t.strictSame(await listAffected(stored, /exits with 0/), ["shop/seed"]);
  t.strictSame(await listAffected(stored, /last attempt/), ["shop/limited"]);
  t.strictSame(await listAffected(specs, /exits with 0|last attempt/), [], "once deployed");
});

t.test("an upgrade lists the routes and ports whose clients change", async (t) => {
  const route = { host: "a.test", port: 80, basic_auth: [`ann:{SHA}${"A".repeat(27)}=`] };
  const compiled = compile({ web: { image: "app:1", "x-ingress": [route] } });
  const specs = compiled.map((spec) => ({
    ...spec,
    ingress: spec.ingress.map(({ https: _new, ...rule }) => rule),
  }));
  const saved = (kind: string, name: string, parent?: object) => ({
    object: { kind, namespace: "shop", name },
    record: parent && { type: "route", rules: [], parents: [{ namespace: "shop", ...parent }] },
  });
  const frontend = (name: string, keepsPortsOpen?: true) => ({
    ...saved("Service", name),
    record: { type: "frontend", ports: [], keepsPortsOpen },
  });
  const { session } = connect(specs, [
    saved("Gateway", "edge"),
    saved("HTTPRoute", "a", { name: "edge", isOptional: true }),
    saved("HTTPRoute", "b", { name: "x", isOptional: true }),
    saved("HTTPRoute", "unserved", { name: "x" }),
    frontend("open", true),
    frontend("other"),
  ]);
  const found = await reportChangedDefaults(session, to07);
  const affectedBy = (change: RegExp) =>
    found.find(({ message }) => change.test(message))?.affected;
  t.strictSame(affectedBy(/private networks/), ["Service shop/open"]);
  t.strictSame(affectedBy(/only over HTTPS/), ["shop/web"]);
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
  const { session, notes } = connect([], exportObjects(kube.cluster.state));
  await reportChangedDefaults(session, to07);
  t.match(
    notes.join(""),
    /\n {2}Ingress default\/default\n.*An Ingress with a password.*ssl-redirect/,
  );
  const change = async (size: string) =>
    (await kube.tryApply(site("default", { "proxy-body-size": size }))).warnings;
  t.match(await change("1m"), /a new default applies.*ssl-redirect/);
  t.notMatch(await change("2m"), "new default");
});

t.test("an upgrade lists the routes that keep out removed clients", async (t) => {
  const record = (route: string, ...removed: string[]) => ({ namespace: "shop", route, removed });
  const revocations = [record("a.test/", "1"), record("a.test/", "2"), record("gone.test/")];
  const { session, notes } = connect([], [], { revocations });
  await reportChangedDefaults(session, to07);
  t.match(notes.join(""), /with the upgrade:\n {2}a.test\/ in shop\n.*next deploy or commit/);
});
