import { once } from "node:events";
import t, { type Test } from "tap";
import { WebSocket } from "ws";
import { resolveActor } from "../../../../src/model/state/index.ts";
import { KubeHarness } from "../harness.ts";
import { connectAsPod } from "../pod-client.ts";
import { pod, workload } from "../workloads/manifests.ts";
import { binding, configMap, object, runPod, secret } from "./manifests.ts";

const own = "/api/v1/namespaces/default";

function rule(verbs: string, resources: string, ...resourceNames: string[]) {
  return {
    apiGroups: ["*"],
    verbs: verbs.split(" "),
    resources: resources.split(" "),
    resourceNames,
  };
}

const role = (name: string, ...rules: object[]) => object("Role", name, { rules });

async function setUp(t: Test, ...rules: object[]) {
  const api = await KubeHarness.start({
    nodes: ["n1"],
    deps: { openExec: async (_request, _client, { signal }) => void (await once(signal, "abort")) },
  });
  t.teardown(() => api[Symbol.asyncDispose]());
  const task = await runPod(
    api,
    pod(),
    role("own", ...rules),
    binding("RoleBinding", "Role", "own"),
  );
  const { submit } = api.deps;
  const hooks = { beforeCommit: async (_author: string): Promise<unknown> => undefined };
  const hooked: typeof submit = async (command, options) => {
    await hooks.beforeCommit(options.author ?? "");
    return await submit(command, options);
  };
  Object.assign(api.deps, { submit: hooked });
  return { api, task, hooks, client: await connectAsPod(t, api, task) };
}

t.test("a pod writes only with the verbs and names of its role", async (t) => {
  const { api, client } = await setUp(t, rule("patch", "configmaps secrets", "a", "new"));
  await api.apply(configMap("a", {}), configMap("b", {}), secret("a", { k: "1" }));
  t.has(await client.apply(configMap("a", { k: "2" })), { status: 200 });
  t.has(await client.apply(secret("a", { k: "2" })), { status: 200 });
  t.strictSame((await api.get("ConfigMap", "a")).data, { k: "2" });
  t.has(await client.apply(configMap("b", { k: "2" })), { status: 403 });
  t.has(await client.send("DELETE", `${own}/configmaps/a`), { status: 403 });
  t.match(
    (await client.apply(configMap("new", {}))).body.message,
    /no role lets .* create configmaps/,
  );
});

t.test("a pod that may edit claims cannot give one a command", async (t) => {
  const { api, client } = await setUp(t, rule("patch", "persistentvolumeclaims"));
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const claim = (annotations: object) => ({
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { name: "data", annotations },
    spec,
  });
  await api.apply(claim({ "skein/backupBefore": "dump" }));
  t.has(await client.apply(claim({ "skein/backupBefore": "dump", note: "x" })), { status: 200 });
  const changed = await client.apply(claim({ "skein/backupBefore": "other" }));
  t.match(changed.body.message, /a pod cannot set a command/);
});

t.test("an update that would create a Lease needs the verb create", async (t) => {
  const { api, client } = await setUp(t, rule("update", "leases"));
  const body = object("Lease", "lock", { apiVersion: "coordination.k8s.io/v1" });
  const response = await client.send("PUT", api.pathOf(body), { body });
  t.match(response.body.message, /no role lets .* create leases/);
});

t.test("a field selector does not stand in for a name in a write", async (t) => {
  const { client } = await setUp(t, rule("create deletecollection", "configmaps", "a"));
  const path = `${own}/configmaps?fieldSelector=metadata.name=a`;
  t.has(await client.send("POST", path, { body: configMap("a", {}) }), { status: 403 });
  t.has(await client.send("DELETE", path), { status: 403 });
});

t.test("a subresource and its resource need separate rules", async (t) => {
  const { api, client } = await setUp(
    t,
    rule("patch", "deployments/scale"),
    rule("*", "pods"),
    rule("get", "*"),
  );
  const path = api.pathOf(await api.apply(workload("Deployment", {}, { name: "app" })));
  t.has(await client.patch(`${path}/scale`, { spec: { replicas: 2 } }), { status: 200 });
  t.has(await client.patch(path, { spec: { replicas: 3 } }), { status: 403 });
  t.has(await client.send("POST", `${own}/pods/web/eviction`, { body: {} }), { status: 403 });
  for (const session of ["exec", "attach", "portforward", "proxy"])
    t.equal(
      await client.status(`${own}/pods/web/${session}`),
      403,
      `get does not allow ${session}`,
    );
});

t.test("a pod's exec session ends with its binding", async (t) => {
  const { api, client } = await setUp(t, rule("create", "pods/exec"));
  const { host, port, ca } = client.server;
  const url = `wss://${host}:${port}${own}/pods/web/exec?command=sh&stdout=1`;
  const headers = { authorization: `Bearer ${client.sign()}` };
  const socket = new WebSocket(url, "v5.channel.k8s.io", { ca, headers });
  await once(socket, "open");
  const closed = once(socket, "close");
  await api.apply(configMap("unrelated", {}));
  t.equal(socket.readyState, WebSocket.OPEN);
  await api.delete("RoleBinding", "own");
  await t.resolves(closed);
});

t.test("a pod grants only what it has, unless it may escalate or bind", async (t) => {
  const held = [rule("create patch", "roles rolebindings"), rule("get", "secrets", "a")];
  const { api, client } = await setUp(t, ...held);
  t.has(await client.apply(role("same", rule("get", "secrets", "a"))), { status: 201 });
  t.has(await client.apply(binding("RoleBinding", "Role", "same")), { status: 201 });
  for (const more of [rule("get", "secrets"), rule("*", "secrets", "a"), rule("get", "*", "a")])
    t.match((await client.apply(role("own", ...held, more))).body.message, /the verb escalate/);
  const edit = binding("RoleBinding", "ClusterRole", "edit");
  for (const refused of [edit, binding("RoleBinding", "Role", "absent")])
    t.match((await client.apply(refused)).body.message, /the verb bind/);

  await api.apply(
    role("own", ...held, rule("escalate", "roles"), rule("bind", "clusterroles", "edit")),
  );
  t.has(await client.apply(role("all", rule("*", "*"))), { status: 201 });
  t.has(await client.apply(binding("RoleBinding", "Role", "all")), { status: 403 });
  t.has(await client.apply(edit), { status: 201 });
});

t.test("a pod gains nothing through a privileged pod of its namespace", async (t) => {
  const { api, client } = await setUp(t, rule("*", "*"));
  const container = {
    securityContext: { privileged: true },
    envFrom: [{ configMapRef: { name: "script" } }],
  };
  const root = { ...pod(container), metadata: { name: "root" } };
  t.match((await client.apply(root)).body.message, /Only an admin/);
  await api.apply(configMap("script", {}), root);
  api.run();
  const refusals = [
    await client.apply(configMap("script", { k: "1" })),
    await client.apply({ ...root, spec: pod({ ...container, image: "web:2" }).spec }),
    await client.patch(`${own}/pods/root`, { metadata: { annotations: { k: "1" } } }),
    await client.send("GET", `${own}/pods/root/exec?command=sh`),
    await client.send("GET", `${own}/pods/root/portforward`),
    await client.send("GET", `${own}/pods/root:80/proxy/`),
  ];
  for (const { body } of refusals) t.match(body.message, /Only an admin/);
});

t.test("the actor of a pod's write names the service account and the pod", async (t) => {
  const { api, task, hooks, client } = await setUp(t, rule("*", "*"));
  const author = Promise.withResolvers<string>();
  hooks.beforeCommit = async (text) => author.resolve(text);
  await client.apply(configMap("a", {}));
  t.has(resolveActor(api.cluster.state, { self: task.nodeId, author: await author.promise }), {
    tokenId: "system:serviceaccount:default:default",
    tokenName: "pod/web",
  });
});

t.test("a write that is in flight when its pod is deleted is rejected", async (t) => {
  const { api, hooks, client } = await setUp(t, rule("*", "*"));
  hooks.beforeCommit = () => api.delete("Pod", "web");
  t.match((await client.apply(configMap("late", {}))).body.message, /token has ended/);
  await t.rejects(api.get("ConfigMap", "late"), /404/);
});

t.test("a pod that deletes its own binding gets the response", async (t) => {
  const { api, client } = await setUp(t, rule("*", "*"));
  const path = api.pathOf(binding("RoleBinding", "Role", "own"));
  t.has(await client.send("DELETE", path), { status: 200 });
  t.equal(await client.status(path), 403);
});

for (const end of ["a success", "the pod's deletion", "silence"] as const) {
  t.test(`repeated refusals raise a warning, which ends with ${end}`, async (t) => {
    const { api, client } = await setUp(t);
    const { warnings } = client.refusals;
    const write = () => client.apply(configMap("lock", {}));
    for (let i = 0; i < 5; i += 1) await write();
    t.strictSame(warnings(), [], "a burst is not enough");
    api.run(30_000);
    await write();
    t.match(warnings()[0], {
      reason: "pod_api_refused",
      message: /pod default\/web to patch configmaps lock in default/,
    });
    if (end === "a success") {
      await api.apply(role("own", rule("*", "*")));
      await write();
    } else if (end === "silence") api.run(400_000);
    else await api.delete("Pod", "web");
    t.strictSame(warnings(), []);
  });
}
