import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import t, { type Test } from "tap";
import { createKubernetesApi } from "../../../../src/features/kubernetes/io/create-api.ts";
import { createPodServer } from "../../../../src/features/pod-api/io/pod-server.ts";
import { signPodToken } from "../../../../src/node/pki/pod-tokens.ts";
import { createServerChain } from "../../../../src/transport/io/pki/x509.ts";
import { signerOf } from "../../secrets/value-set-nodes.ts";
import { KubeHarness } from "../harness.ts";
import { pod } from "../workloads/manifests.ts";
import { binding, object, runPod, secret } from "./manifests.ts";

const host = "127.0.0.1";
const { ca, ...tls } = await createServerChain({ names: ["kubernetes"], address: host });
const own = "/api/v1/namespaces/default";

async function setUp(t: Test) {
  const api = await KubeHarness.start({ nodes: ["n1"] });
  const task = await runPod(api, pod(), secret("a", { k: "1" }), secret("b", { k: "2" }));
  const server = createPodServer(
    {
      ...api.deps,
      self: task.nodeId,
      signer: signerOf("n1"),
      serve: createKubernetesApi(api.deps),
    },
    tls,
  );
  await once(server.listen(0, host), "listening");
  t.teardown(() => api[Symbol.asyncDispose]());
  t.teardown(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  const sign = (node = "n1", audience?: string) =>
    signPodToken(signerOf(node), task.id, { namespace: "default", name: "default" }, audience);
  const open = async (
    path: string,
    { method = "GET", token = sign() } = {},
  ): Promise<IncomingMessage> =>
    (
      await once(
        request({
          host,
          port,
          ca,
          path,
          method,
          headers: { authorization: `Bearer ${token}` },
        }).end(),
        "response",
      )
    )[0];
  const status = async (...args: Parameters<typeof open>) =>
    (await open(...args)).resume().statusCode;
  return { api, sign, open, status };
}

t.test("pod tokens and client tokens are each valid only on their own server", async (t) => {
  const { api, sign, status } = await setUp(t);
  t.equal(await status("/version"), 200);
  t.equal(await status("/v1/services"), 404);
  for (const token of [
    "",
    sign("n2"),
    sign("n1", "vault"),
    sign().replace(/[^.]+$/, ""),
    api.createToken({ role: "admin" }),
  ])
    t.equal(await status("/version", { token }), 401);
  t.equal((await api.request("GET", "/version", { token: sign() })).status, 401);
});

t.test("a RoleBinding grants reads of its rules' objects, in its namespace only", async (t) => {
  const { api, open, status } = await setUp(t);
  const rules = [
    { apiGroups: [""], resources: ["secrets"], resourceNames: ["a"], verbs: ["get", "list"] },
  ];
  await api.apply(object("Role", "one", { rules }), binding("RoleBinding", "Role", "one"));
  const paths = [
    "secrets/a",
    "secrets/b",
    "secrets",
    "secrets/a?watch=1",
    "pods",
    "secrets/b?fieldSelector=metadata.name=a",
  ];
  t.strictSame(
    await Promise.all(paths.map((path) => status(`${own}/${path}`))),
    [200, 403, 403, 403, 403, 403],
  );
  const { items } = JSON.parse(
    await text(await open(`${own}/secrets?fieldSelector=metadata.name=a`)),
  );
  t.strictSame([items.length, items[0].data], [1, { k: btoa("1") }]);

  const token = api.createToken({ role: "deploy", namespaces: ["default"] });
  const bind = async (kind: string) =>
    (await api.tryApply(binding(kind, "ClusterRole", "cluster-admin"), { token })).status;
  t.strictSame([await bind("RoleBinding"), await bind("ClusterRoleBinding")], [201, 403]);
  t.equal(await status(`${own}/secrets`), 200);
  for (const path of ["secrets", "namespaces", "namespaces/shop/secrets", "persistentvolumes"])
    t.equal(await status(`/api/v1/${path}`), 403, path);
});

t.test("no role lets a pod write or enter a container, and such a role warns", async (t) => {
  const { api, open, status } = await setUp(t);
  const rules = [{ apiGroups: ["*"], resources: ["*"], verbs: ["*"] }];
  t.match((await api.tryApply(object("ClusterRole", "all", { rules }))).warnings, /can only read/);
  api.createToken({ role: "deploy", namespaces: ["default"] });
  t.match(
    (await api.tryApply(binding("ClusterRoleBinding", "ClusterRole", "all"))).warnings,
    /a deploy token for default/,
  );
  t.equal(await status("/api/v1/secrets"), 200);
  for (const line of [
    "POST pods",
    "PUT pods/web",
    "PATCH pods/web",
    "DELETE pods",
    "GET pods/web/exec",
    "GET pods/web/portforward",
  ]) {
    const [method = "", path] = line.split(" ");
    t.match(await text(await open(`${own}/${path}`, { method })), /pods can only read.*403/, line);
  }
});

for (const [kind, name, code] of [
  ["RoleBinding", "view", 403],
  ["Pod", "web", 401],
] as const) {
  t.test(`a pod's watch ends with its ${kind}`, async (t) => {
    const { api, open, status } = await setUp(t);
    await api.apply(binding("RoleBinding", "ClusterRole", "view"));
    t.equal(await status(`${own}/secrets`), 403);
    const ended = t.rejects(text(await open(`${own}/configmaps?watch=1`)), { code: "ECONNRESET" });
    await api.delete(kind, name);
    api.run();
    await ended;
    t.equal(await status(`${own}/configmaps`), code);
  });
}
