import { text } from "node:stream/consumers";
import { connect } from "node:tls";
import t, { type Test } from "tap";
import { taskId } from "../../../../src/lib/index.ts";
import { mask } from "../../../../src/model/reasons/mask.ts";
import { exitedContainer } from "../../../model/state/exited-container.ts";
import { KubeHarness } from "../harness.ts";
import { connectAsPod } from "../pod-client.ts";
import { pod } from "../workloads/manifests.ts";
import { binding, object, runPod, secret } from "./manifests.ts";

const own = "/api/v1/namespaces/default";

async function setUp(t: Test) {
  const api = await KubeHarness.start({ nodes: ["n1"] });
  const task = await runPod(api, pod(), secret("a", { k: "1" }), secret("b", { k: "2" }));
  t.teardown(() => api[Symbol.asyncDispose]());
  return { api, ...(await connectAsPod(t, api, task)) };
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

t.test("a ClusterRoleBinding grants reads everywhere, and warns of its limits", async (t) => {
  const { api, status } = await setUp(t);
  const rules = [{ apiGroups: ["*"], resources: ["*"], verbs: ["*"] }];
  await api.apply(object("ClusterRole", "all", { rules }));
  api.createToken({ role: "deploy", namespaces: ["default"] });
  t.match(
    (await api.tryApply(binding("ClusterRoleBinding", "ClusterRole", "all"))).warnings,
    /a deploy token for default.*write only in its own namespace/,
  );
  t.equal(await status("/api/v1/secrets"), 200);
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

t.test(
  "termination messages are masked for viewers, and for pods that may not get logs",
  async (t) => {
    const { api, open } = await setUp(t);
    api.cluster.setStatus(taskId("t0001"), { containers: [exitedContainer("hunter2")] });
    const readWith = async (...resources: readonly string[]) => {
      const rules = [{ apiGroups: [""], resources, verbs: ["get", "list"] }];
      await api.apply(object("Role", "one", { rules }), binding("RoleBinding", "Role", "one"));
      const { items } = JSON.parse(await text(await open(`${own}/pods`)));
      return items[0].status.containerStatuses[0].state.terminated.message;
    };
    t.equal(await readWith("pods"), mask);
    t.equal(await readWith("pods", "pods/log"), "hunter2");
    const token = api.createToken({ role: "viewer" });
    const { body } = await api.request("GET", `${own}/pods/web`, { token });
    t.equal(body.status.containerStatuses[0].state.terminated.message, mask);
  },
);

t.test(
  "one request may wait for the previous response, but a longer pipeline is cut",
  async (t) => {
    const { server, sign } = await setUp(t);
    const get = (connection: string) =>
      `GET /version HTTP/1.1\r\nHost: k\r\nAuthorization: Bearer ${sign()}\r\nConnection: ${connection}\r\n\r\n`;
    const countResponses = async (requests: number) => {
      const socket = connect(server);
      socket.write(get("keep-alive").repeat(requests - 1) + get("close"));
      return (await text(socket)).split("200 OK").length - 1;
    };
    t.equal(await countResponses(2), 2);
    t.ok((await countResponses(10)) < 10);
  },
);
