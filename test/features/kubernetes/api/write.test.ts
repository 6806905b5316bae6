import t from "tap";
import { KubeHarness } from "../harness.ts";
import { account, accounts, namespace } from "./watch-client.ts";

const contentType = "application/merge-patch+json";
const namesIn = async (kube: KubeHarness, kind: string) =>
  (await kube.list(kind)).map(({ metadata }) => metadata.name);

t.test("a repeated apply and a dry run write no log entry", async (t) => {
  await using kube = await KubeHarness.start();
  const first = await kube.apply(account("a", { labels: { x: "1" } }));
  const { state } = kube.cluster;
  kube.cluster.now += 5_000;
  t.strictSame(await kube.apply(account("a", { labels: { x: "1" } })), first);
  t.has(await kube.tryApply(account("b"), { query: "dryRun=All" }), {
    status: 201,
    body: account("b"),
  });
  t.equal(
    (await kube.request("DELETE", `${accounts}/a`, { body: { dryRun: ["All"] } })).status,
    200,
  );
  t.equal((await kube.request("DELETE", `${accounts}/a?dryRun=true`)).status, 422);
  t.equal(kube.cluster.state, state);
});

t.test("a patch that loses a race is applied to the winner's result", async (t) => {
  const patch = (key: string) =>
    kube.request("PATCH", `${accounts}/a`, {
      contentType,
      body: { metadata: { labels: { [key]: "1" } } },
    });
  await using kube = await KubeHarness.start();
  await kube.apply(account("a"));
  const { submit } = kube.deps;
  const rivals = ["first", "second"];
  const other = await kube.startOtherNode({
    submit: async (command, options) => {
      if (rivals.length > 0) await patch(rivals.pop() ?? "");
      return await submit(command, options);
    },
  });
  const { body } = await kube.request("PATCH", `${other}${accounts}/a`, {
    contentType,
    body: { metadata: { labels: { own: "1" } } },
  });
  t.strictSame(body.metadata.labels, { first: "1", second: "1", own: "1" });
});

t.test("without a quorum, a write gets 503 and a read a warning", async (t) => {
  await using kube = await KubeHarness.start();
  kube.hasQuorum = false;
  t.equal((await kube.tryApply(account("a"))).status, 503);
  t.match(await kube.request("GET", accounts), { status: 200, warnings: /no quorum/ });
});

t.test("bad requests get a Status and change nothing", async (t) => {
  await using kube = await KubeHarness.start();
  const { state } = kube.cluster;
  for (const [code, method, path, body] of [
    [413, "POST", accounts, " ".repeat(4 << 20)],
    [400, "POST", accounts, "{"],
    [400, "POST", accounts, account("a", { namespace: "other" })],
    [422, "POST", accounts, account("Not A Name")],
    [409, "POST", accounts, account("default")],
    [404, "POST", "/api/v1/namespaces/none/serviceaccounts", account("a")],
    [404, "POST", "/api/v1/serviceaccounts", account("a")],
    [404, "DELETE", "/api/v1/serviceaccounts"],
    [405, "DELETE", "/api/v1/namespaces"],
    [403, "DELETE", "/api/v1/namespaces/default"],
    [403, "PUT", "/api/v1/namespaces/default/status", namespace("default")],
    [403, "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {}],
    [404, "GET", `${accounts}/default/constructor`],
    [400, "GET", `${accounts}/a%2Fb`],
    [403, "POST", "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", {}],
    [403, "POST", `${accounts}/default/token`, {}],
    [410, "GET", `${accounts}?resourceVersion=1&resourceVersionMatch=Exact`],
    [400, "GET", `${accounts}?labelSelector=a+in+b`],
    [400, "DELETE", `${accounts}?fieldSelector=spec.x=1`],
    [400, "GET", `${accounts}?watch=1&timeoutSeconds=x`],
  ] as const)
    t.has(
      await kube.request(method, path, { body }),
      { status: code, body: { kind: "Status", code } },
      `${method} ${path}`,
    );
  t.equal(kube.cluster.state, state);
});

t.test("a finalizer holds its object, and the object holds its namespace", async (t) => {
  await using kube = await KubeHarness.start();
  const held = account("held", { namespace: "demo", finalizers: ["example.com/hold"] });
  await kube.apply(namespace("demo"), held, account("free", { namespace: "demo" }));
  t.equal((await kube.delete("Namespace", "demo")).status.phase, "Terminating");
  await t.rejects(kube.get("ServiceAccount", "free", "demo"), /404/);
  await t.rejects(kube.apply(account("new", { namespace: "demo" })), /403.*being deleted/);
  await kube.request("PATCH", kube.pathOf(held), {
    contentType,
    body: { metadata: { finalizers: null } },
  });
  t.notOk((await namesIn(kube, "Namespace")).includes("demo"));
  t.equal(kube.cluster.state.objects?.size, 0);
});

t.test("a dependent is deleted with its last owner, but never across namespaces", async (t) => {
  await using kube = await KubeHarness.start();
  const owners = [await kube.apply(account("a")), await kube.apply(account("b"))];
  const ownerReferences = owners.map(({ apiVersion, kind, metadata: { name, uid } }) => ({
    apiVersion,
    kind,
    name,
    uid,
  }));
  await kube.apply(
    account("child", { ownerReferences }),
    account("far", { ownerReferences, namespace: "kube-system" }),
  );
  t.equal((await kube.request("DELETE", `${accounts}/a?propagationPolicy=Orphan`)).status, 422);
  await kube.delete("ServiceAccount", "a");
  t.strictSame(await namesIn(kube, "ServiceAccount"), ["b", "child", "default"]);
  await kube.delete("ServiceAccount", "b");
  t.strictSame(await namesIn(kube, "ServiceAccount"), ["default"]);
  await t.resolves(kube.get("ServiceAccount", "far", "kube-system"));
});

t.test("a Compose project is a namespace that kubectl cannot delete", async (t) => {
  await using kube = await KubeHarness.start();
  kube.cluster.put({ namespace: "shop" });
  kube.cluster.put({ namespace: "my_app" });
  await t.rejects(kube.delete("Namespace", "shop"), /409.*Compose services/);
  await t.resolves(kube.apply(account("a", { namespace: "shop" })));
  const escaped = (await namesIn(kube, "Namespace")).find((name) => name.startsWith("my-app-"));
  await t.rejects(kube.apply(account("a", { namespace: escaped })), /403.*my_app/);
});

t.test("ResourceQuotas set the native quota to their lowest limits", async (t) => {
  await using kube = await KubeHarness.start();
  const quota = (name: string, hard: object) => ({
    apiVersion: "v1",
    kind: "ResourceQuota",
    metadata: { name },
    spec: { hard },
  });
  await kube.apply(quota("a", { pods: 5, "requests.cpu": "1500m" }), quota("b", { pods: 2 }));
  t.strictSame(kube.cluster.state.quotas.get("default"), { tasks: 2, cpuMillis: 1_500 });
  await kube.delete("ResourceQuota", "a");
  t.strictSame(kube.cluster.state.quotas.get("default"), { tasks: 2 });
  await t.rejects(kube.apply(quota("c", { "count/events": 1 })), /422.*spec.hard\[count\/events\]/);
});

t.test("a built-in object keeps its age when it is edited", async (t) => {
  await using kube = await KubeHarness.start();
  const { creationTimestamp } = (await kube.get("ServiceAccount", "default")).metadata;
  t.has(await kube.apply(account("default", { labels: { a: "b" } })), {
    metadata: { creationTimestamp },
  });
});

t.test("repeating an apply with metadata that the server drops changes nothing", async (t) => {
  await using kube = await KubeHarness.start();
  const metadata = { name: "a", namespace: "b", creationTimestamp: null, labels: { x: "1" } };
  const first = await kube.apply({ ...namespace("a"), metadata });
  kube.cluster.now += 5_000;
  t.strictSame(await kube.apply({ ...namespace("a"), metadata }), first);
});

t.test("a viewer is told that a ConfigMap's data is left out", async (t) => {
  await using kube = await KubeHarness.start();
  const object = await kube.apply({ ...account("a"), kind: "ConfigMap", data: { key: "value" } });
  const token = kube.createToken({ role: "viewer" });
  const { body, warnings } = await kube.request("GET", kube.pathOf(object), { token });
  t.equal(body.data, undefined);
  t.match(warnings, /left out/);
});

t.test("a review that is requested only as a table gets 406", async (t) => {
  await using kube = await KubeHarness.start();
  const path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
  const table = "application/json;as=Table;v=v1;g=meta.k8s.io";
  t.equal((await kube.request("POST", path, { body: {}, accept: table })).status, 406);
  t.equal((await kube.request("POST", path, { body: {}, accept: `${table},*/*` })).status, 201);
});
