import assert from "node:assert/strict";
import t from "tap";
import { planPromotion } from "../../../src/api/views/promotion-plan.ts";
import { startUserDigestBackfill } from "../../../src/features/kubernetes/values/backfill-user-digests.ts";
import { withoutRevokedClients } from "../../../src/features/services/keep-revocations.ts";
import { serviceKey, whenCell } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { activeRules } from "../../../src/model/state/routes/active-rules.ts";
import { digestEntry, readClientList } from "../../../src/model/state/routes/revocation.ts";
import { findValueSet } from "../../../src/model/state/secrets/value-sets.ts";
import { sync } from "../../automation/gitops/sync/compose-project.ts";
import { SyncedCluster } from "../../automation/gitops/sync/synced-cluster.ts";
import { parseValid } from "../../compose/parse.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { ingress, namespace, refusedFields, rule } from "../kubernetes/routes/fixture.ts";

const [office, home, branch] = ["192.0.2.0/24", "198.51.100.7", "203.0.113.0/24"];
const user = (name: string, password = "A") => `${name}:{SHA}${password.repeat(27)}=`;
const [ann, bob, eve] = [user("ann"), user("bob"), user("eve")];

type File = {
  readonly allow?: readonly string[];
  readonly basic_auth?: readonly string[];
  readonly name?: string;
  readonly image?: string;
  readonly project?: string;
};

function compile({ name = "web", image = "web:1", project = "shop", ...lists }: File) {
  const route = { host: `${project}.test`, port: 80, ...lists };
  const services = { [name]: { image, "x-ingress": [route] } };
  return parseValid(JSON.stringify({ name: project, services })).services;
}

function listClients(spec: ServiceSpec | undefined): readonly string[] {
  const options = spec?.ingress[0]?.options;
  return [
    ...(readClientList(options, "allow") ?? []),
    ...(readClientList(options, "basic_auth") ?? []),
  ];
}

function listDeployed(state: ClusterState, name = "web"): readonly string[] {
  return listClients(state.services.get(serviceKey("shop", name))?.spec);
}

/** Returns the clients that the route then admits. */
function deploy({ cluster }: KubeHarness, file: File, notify?: (notice: string) => void) {
  const specs = compile(file).map((spec) => withoutRevokedClients(cluster.state, spec, notify));
  cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
  return listDeployed(cluster.state, file.name);
}

function down({ cluster }: KubeHarness): void {
  cluster.submit({ kind: "remove_services", services: [serviceKey("shop", "web")] });
}

const older = { allow: [office, home], basic_auth: [ann, eve] };
const newer = { allow: [office, branch], basic_auth: [ann, bob] };
const current = [office, branch, ann, bob];

t.test("an older file changes neither list, and the deploy says so", async (t) => {
  await using api = await KubeHarness.start();
  deploy(api, older);
  deploy(api, newer);
  const notices: string[] = [];
  t.strictSame(
    deploy(api, older, (notice) => notices.push(notice)),
    current,
  );
  t.match(notices.join("\n"), /admit 198\.51\.100\.7, .*--readmit.*\n.*password of eve, /);
  t.strictSame(
    decodeState(encodeState(api.cluster.state)).state.revocations,
    api.cluster.state.revocations,
  );
});

t.test("the other edits of an outdated file count, and so does a new password", async (t) => {
  await using api = await KubeHarness.start();
  deploy(api, older);
  deploy(api, { allow: [office], basic_auth: [user("ann", "B")] });
  t.strictSame(deploy(api, { allow: [office, home, branch], basic_auth: [ann, eve, bob] }), [
    office,
    branch,
    bob,
    user("ann", "B"),
  ]);
  t.strictSame(deploy(api, { basic_auth: [user("eve", "C")] }), [user("eve", "C")]);
});

t.test("a list can be narrowed again after it was widened", async (t) => {
  await using api = await KubeHarness.start();
  deploy(api, { allow: ["10.1.0.0/16"] });
  deploy(api, { allow: ["10.0.0.0/8"] });
  t.strictSame(deploy(api, { allow: ["10.1.0.0/16"] }), ["10.1.0.0/16"]);
  t.strictSame(deploy(api, { allow: ["10.0.0.0/8"] }), ["10.1.0.0/16"]);
});

t.test("a removal outlasts `down`, a rename and a restore, but not its namespace", async (t) => {
  await using api = await KubeHarness.start();
  deploy(api, older);
  down(api);
  deploy(api, newer);
  down(api);
  t.strictSame(deploy(api, { ...older, name: "site" }), current);

  await using restored = await KubeHarness.start();
  deploy(restored, newer);
  const revocations = [...(api.cluster.state.revocations ?? [])];
  restored.cluster.submit({ kind: "set_owners", owners: [], revocations });
  t.strictSame(deploy(restored, older), current);

  api.cluster.submit({ kind: "remove_namespace", namespace: "shop" });
  t.equal(api.cluster.state.revocations, undefined);
});

t.test("neither a rollback nor a promotion readmits a client", async (t) => {
  await using api = await KubeHarness.start();
  const { cluster } = api;
  deploy(api, older);
  api.run();
  deploy(api, { ...newer, image: "web:2" });
  api.run();
  const service = serviceKey("shop", "web");
  cluster.submit({ kind: "roll_back_service", service, nowMs: cluster.now });
  t.equal(cluster.state.services.get(service)?.spec.template.image, "web:1");
  t.strictSame(listDeployed(cluster.state), current);
  deploy(api, { ...older, image: "web:3", project: "staging" });
  api.run();
  const [promoted] = planPromotion(cluster.state, {
    from: "staging",
    to: "shop",
    isWhole: true,
  }).specs;
  t.equal(promoted?.template.image, "web:3");
  t.strictSame(listClients(promoted), current);
});

t.test("a reverted commit readmits nobody, until a deploy by hand has", async (t) => {
  await using shop = await SyncedCluster.start();
  const { cluster } = shop.kube;
  await sync(shop, compile(older));
  await sync(shop, compile(newer));
  const reverted = compile({ ...older, image: "web:2" });
  await sync(shop, reverted);
  t.strictSame(listDeployed(cluster.state), current);
  t.strictSame(await sync(shop, reverted), [], "that is no drift");
  cluster.submit({ kind: "put_services", specs: reverted, nowMs: cluster.now });
  shop.kube.sync();
  await sync(shop, compile({ ...older, image: "web:3" }));
  t.strictSame(listDeployed(cluster.state), [office, home, ann, eve]);
});

const nginx = "nginx.ingress.kubernetes.io";
const rules = [rule("shop.test", "/", "a")];

function site(...allow: readonly string[]) {
  return ingress("shop/web", { rules }, { [`${nginx}/allowlist-source-range`]: allow.join(", ") });
}

function listAllowed({ cluster }: KubeHarness) {
  return activeRules(cluster.state).get("shop.test/")?.targets[0]?.options?.allow;
}

t.test("a reverted commit readmits no network to an Ingress", async (t) => {
  await using shop = await SyncedCluster.start();
  await shop.sync([site(office, home)]);
  await shop.sync([site(office, branch)]);
  await shop.sync([site(office, home)]);
  t.strictSame(listAllowed(shop.kube), [office, branch]);
  t.strictSame(await shop.sync([site(office, home)]), [], "that is no drift");
});

t.test("an Ingress under another name readmits no network", async (t) => {
  await using kube = await KubeHarness.start();
  const renamed = (name: string, ...allow: readonly string[]) => {
    const { metadata, ...rest } = site(...allow);
    return { ...rest, metadata: { ...metadata, name } };
  };
  // The successor comes first, and gets the route with the deletion.
  await kube.apply(namespace("shop"), site(office, home), renamed("web-2", office));
  await kube.delete("Ingress", "web", "shop");
  await kube.delete("Ingress", "web-2", "shop");
  t.match((await kube.tryApply(renamed("web-3", office, home))).warnings, "does not admit 198");
  t.strictSame(listAllowed(kube), [office]);
});

t.test("an Ingress cannot leave its route to one that has a removed network", async (t) => {
  await using kube = await KubeHarness.start();
  const second = (...allow: readonly string[]) =>
    ingress("shop/web-2", { rules }, { [`${nginx}/allowlist-source-range`]: allow.join() });
  await kube.apply(namespace("shop"), site(office, home), second(office, home), site(office));
  const moved = { ...site(office), spec: { rules: [rule("new.test", "/", "a")] } };
  for (const { body } of [
    await kube.request("DELETE", kube.pathOf(moved)),
    await kube.tryApply(moved),
  ])
    t.match(body.message, /shop\/web-2 would take over shop.test\/, and admit 198.51.100.7/);
  await kube.apply(second(office, branch));
  await kube.delete("Ingress", "web", "shop");
  t.strictSame(listAllowed(kube), [office, branch]);
});

t.test("an Ingress with many rules displaces no other removal", async (t) => {
  await using kube = await KubeHarness.start();
  const many = Array.from({ length: 200 }, (_, i) => rule("wide.test", `/${i}`, "a"));
  const ranges = Array.from({ length: 30 }, (_, i) => `203.0.113.${i}`);
  const wide = (allow: readonly string[]) =>
    ingress("shop/wide", { rules: many }, { [`${nginx}/allowlist-source-range`]: allow.join() });
  await kube.apply(
    namespace("shop"),
    site(office, home),
    site(office),
    wide(ranges),
    wide([office]),
  );
  await kube.tryApply(site(office, home));
  t.strictSame(listAllowed(kube), [office]);
});

t.test("no way to write an older Ingress readmits a network, but an edit does", async (t) => {
  await using kube = await KubeHarness.start();
  const body = site(office, home);
  const path = kube.pathOf(body);
  const patch = (query: string) =>
    kube.request("PATCH", `${path}?${query}`, {
      body,
      contentType: "application/merge-patch+json",
    });
  await kube.apply(namespace("shop"), body, site(office));
  const writes = {
    "server-side apply": () => kube.tryApply(body),
    "kubectl apply": () => patch("fieldManager=kubectl-client-side-apply"),
    "helm rollback": () => patch("fieldManager=helm"),
    "kubectl replace": () => kube.request("PUT", path, { body }),
    "a new installation": () =>
      kube.delete("Ingress", "web", "shop").then(() => kube.tryApply(body)),
  };
  for (const [name, write] of Object.entries(writes)) {
    t.match((await write()).warnings, /does not admit 198\.51\.100\.7.*kubectl annotate/, name);
    t.strictSame(listAllowed(kube), [office], name);
  }
  for (const query of [
    "fieldManager=kubectl-annotate",
    "fieldManager=kubectl-edit",
    "readmit=true",
  ]) {
    await kube.apply(site(office));
    await patch(query);
    await kube.apply(body);
    t.strictSame(listAllowed(kube), [office, home], query);
  }
});

t.test("a Secret with more users than an Ingress admits says so", async (t) => {
  await using kube = await KubeHarness.start();
  const lines = Array.from({ length: 1_001 }, (_, i) => `u${i}:$apr1$salt$${"A".repeat(22)}`);
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "users" } };
  const { warnings } = await kube.tryApply({ ...secret, stringData: { auth: lines.join("\n") } });
  t.match(warnings, "only the first 1000 users");
});

for (const type of ["auth-file", "auth-map"]) {
  const annotations = { "auth-type": "basic", "auth-secret": "users", "auth-secret-type": type };
  const entries = Object.entries(annotations).map(([name, value]) => [`${nginx}/${name}`, value]);
  const locked = ingress("shop/web", { rules }, Object.fromEntries(entries));
  const toSecret = (...users: readonly string[]) => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "users", namespace: "shop" },
    data:
      type === "auth-file"
        ? { auth: btoa(users.join("\n")) }
        : Object.fromEntries(users.map((line) => [line.slice(0, 3), btoa(line.slice(4))])),
  });
  const listUsers = async (kube: KubeHarness) => {
    const { data } = await kube.get("Secret", "users", "shop");
    if (type === "auth-file") return atob(data.auth).trim().split("\n");
    return Object.keys(data).map((name) => `${name}:${atob(data[name])}`);
  };
  const [newAnn, oldEve, newEve] = [user("ann", "B"), user("eve", "C"), user("eve", "D")];

  t.test(`an earlier ${type} Secret readmits no user, and no old password`, async (t) => {
    await using kube = await KubeHarness.start();
    await kube.apply(namespace("shop"), locked, toSecret(ann, oldEve), toSecret(newAnn));
    t.match((await kube.tryApply(toSecret(ann, oldEve))).warnings, "was removed from a route");
    t.strictSame(await listUsers(kube), [newAnn]);
    await kube.apply(toSecret(newAnn, newEve));
    t.strictSame(await listUsers(kube), [newAnn, newEve], "a new hash admits the user");
    await kube.tryApply(toSecret(newAnn), { query: "keepNewerValues=true" });
    t.strictSame(await listUsers(kube), [newAnn], "an earlier value still removes a user");
    await kube.tryApply(toSecret(ann, oldEve), { query: "keepNewerValues=true&readmit=true" });
    t.strictSame(await listUsers(kube), [ann, oldEve]);
  });

  const saltedBob = `bob:$apr1$bob$${"A".repeat(22)}`;

  t.test(`a deleted ${type} Secret readmits no user when it returns`, async (t) => {
    await using kube = await KubeHarness.start();
    await kube.apply(namespace("shop"), toSecret(ann, saltedBob, eve), locked);
    await kube.delete("Secret", "users", "shop");
    await kube.apply(toSecret(ann));
    await kube.delete("Secret", "users", "shop");
    t.match(
      (await kube.tryApply(toSecret(ann, saltedBob, eve))).warnings,
      "was removed from a route",
    );
    t.strictSame(await listUsers(kube), [ann]);
    await kube.tryApply(toSecret(ann, saltedBob, eve), { query: "readmit=true" });
    await kube.apply(toSecret(ann, saltedBob, eve), locked);
    t.strictSame(await listUsers(kube), [ann, saltedBob, eve]);
  });

  t.test(`an Ingress cannot return to an ${type} Secret with a removed user`, async (t) => {
    await using kube = await KubeHarness.start();
    const generate = (name: string, ...users: readonly string[]) => ({
      secret: { ...toSecret(...users), metadata: { name, namespace: "shop" } },
      route: ingress(
        "shop/web",
        { rules },
        { ...Object.fromEntries(entries), [`${nginx}/auth-secret`]: name },
      ),
    });
    const [first, second] = [generate("users-1", ann, eve), generate("users-2", ann)];
    const findSecretName = () =>
      activeRules(kube.cluster.state).get("shop.test/")?.usersSecret?.name;
    await kube.apply(namespace("shop"), first.secret, first.route, second.secret, second.route);
    const refusal = await kube.tryApply(first.route);
    t.strictSame(refusedFields(refusal), ["metadata.annotations"]);
    t.match(refusal.body.message, "the Secret users-1 holds a user or password that was removed");
    t.equal(findSecretName(), "users-2");
    await kube.delete("Ingress", "web", "shop");
    t.strictSame(refusedFields(await kube.tryApply(first.route)), ["metadata.annotations"]);
    await kube.tryApply(first.route, { query: "readmit=true" });
    t.equal(findSecretName(), "users-1");
  });

  t.test(`an Ingress under another name readmits no user of an ${type} Secret`, async (t) => {
    await using kube = await KubeHarness.start();
    await kube.apply(namespace("shop"), toSecret(ann, eve), locked, toSecret(ann));
    await kube.delete("Ingress", "web", "shop");
    await kube.delete("Secret", "users", "shop");
    await kube.apply(toSecret(ann, eve));
    const renamed = { ...locked, metadata: { ...locked.metadata, name: "prod-web" } };
    t.strictSame(refusedFields(await kube.tryApply(renamed)), ["metadata.annotations"]);
  });

  t.test(`a second Ingress with its own ${type} Secret readmits no user`, async (t) => {
    await using kube = await KubeHarness.start();
    const copy = { ...toSecret(ann, eve), metadata: { name: "copy", namespace: "shop" } };
    const annotations = { ...Object.fromEntries(entries), [`${nginx}/auth-secret`]: "copy" };
    const second = ingress("shop/web-2", { rules }, annotations);
    await kube.apply(namespace("shop"), toSecret(ann, eve), locked, copy, second, toSecret(ann));
    const { body } = await kube.request("DELETE", kube.pathOf(locked));
    t.match(body.message, "admit a user or password that was removed");
    await kube.apply({ ...copy, data: toSecret(ann).data });
    t.has(await kube.request("DELETE", kube.pathOf(locked)), { status: 200 });
  });

  const findSecret = (kube: KubeHarness) =>
    findValueSet(kube.cluster.state, { kind: "Secret", namespace: "shop", name: "users" });

  t.test(`an ${type} Secret stores no quick digest of a hash without a salt`, async (t) => {
    await using kube = await KubeHarness.start();
    await kube.apply(namespace("shop"), toSecret(eve));
    const digests = findSecret(kube)?.record.users?.flatMap(({ digests }) => digests);
    t.equal(digests?.length, 1);
    t.not(digests?.[0], digestEntry(eve));
  });

  t.test(`an ${type} Secret that was emptied and deleted readmits nobody`, async (t) => {
    await using kube = await KubeHarness.start();
    await kube.apply(namespace("shop"), toSecret(eve), locked, toSecret());
    await kube.delete("Secret", "users", "shop");
    await kube.tryApply(toSecret(ann, eve));
    t.strictSame(await listUsers(kube), [ann]);
  });

  t.test(`a user who is removed from an ${type} Secret of 0.5 stays out`, async (t) => {
    await using kube = await KubeHarness.start();
    await kube.apply(namespace("shop"), toSecret(ann, eve));
    const stored = findSecret(kube);
    assert(stored !== undefined, "the Secret is stored");
    const { users: _users, ...record } = stored.record;
    const { version: basedOn } = stored;
    kube.cluster.submit({ kind: "put_object", object: stored, record, basedOn, nowMs: 0 });
    await kube.apply(locked);
    await using _backfill = startUserDigestBackfill(kube.deps);
    await whenCell(kube.deps.state, () => findSecret(kube)?.record.users !== undefined, kube.deps);
    await kube.apply(toSecret(ann));
    await kube.delete("Secret", "users", "shop");
    await kube.tryApply(toSecret(ann, eve));
    t.strictSame(await listUsers(kube), [ann]);
  });

  t.test(`a reverted commit readmits no user of an ${type} Secret`, async (t) => {
    await using shop = await SyncedCluster.start();
    const older = [locked, toSecret(ann, oldEve)];
    await shop.sync(older);
    await shop.sync([locked, toSecret(ann)]);
    await shop.sync(older);
    t.strictSame(await listUsers(shop.kube), [ann]);
    t.strictSame(shop.drift, []);
    t.strictSame(await shop.sync(older), []);
  });
}
