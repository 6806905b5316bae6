// Syncs a chart and a kustomization, with real Helm, Kustomize and Docker.

import t from "tap";
import { deliveryToolsPath, findDeliveryTool } from "../../../scripts/delivery-tools.ts";
import { testImage as image } from "../../agent/runtime/docker-fixture.ts";
import { startGitServer } from "../../automation/gitops/git-server.ts";
import { until } from "../../until.ts";
import { OneNode, whyNoNode } from "../one-node.ts";
import { clusterDirectory } from "../process-cluster.ts";
import { followRepository } from "./followed-repository.ts";

const missing = ["helm", "kustomize", "bwrap"].find((name) => !findDeliveryTool(name));
const skip = missing ? `${missing} is not installed` : await whyNoNode();
process.env["PATH"] = deliveryToolsPath;

const container = `name: main, image: "${image}", imagePullPolicy: Never`;
const deployment = (envFrom: string) => `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{${container}, command: [sleep, "3600"], envFrom: [${envFrom}]}]
`;
const job = (metadata: string, word: string, settings = "") => `
apiVersion: batch/v1
kind: Job
metadata: {${metadata}}
spec:
  ${settings}
  template: {spec: {restartPolicy: Never, containers: [{${container}, command: [echo, "${word}"]}]}}
`;

t.test("a source syncs Kubernetes objects", { skip, timeout: 600_000 }, async (t) => {
  await using server = await startGitServer();
  await using one = await OneNode.start(clusterDirectory(t), "127.0.172.11");
  const { node } = one;
  const removeAll = async (namespace: string) => {
    for (const { name } of await node.json<{ name: string }[]>("ls", "-n", namespace))
      await node.skein("rm", `${namespace}/${name}`);
  };

  await t.test("a chart's hook and random password outlast other commits", async (t) => {
    t.teardown(() => removeAll("chart"));
    const hook = (name: string, on: string) =>
      job(`name: "${name}", annotations: {helm.sh/hook: "${on}"}`, "{{ .Values.word }}");
    const { push, versions, drift } = await followRepository(
      node,
      server,
      "chart",
      {
        "app/Chart.yaml": "{apiVersion: v2, name: app, version: 1.0.0}",
        "app/values.yaml": "word: one",
        "app/templates/web.yaml": deployment("{secretRef: {name: db}}"),
        "app/templates/db.yaml":
          '{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {KEY: "{{ randAlpha 16 }}"}}',
        "app/templates/migrate.yaml": hook(
          "migrate-{{ randNumeric 9 }}",
          "pre-install,pre-upgrade",
        ),
        "app/templates/test.yaml": hook("check", "test"),
      },
      "app",
    );
    t.match((await versions()).join(), /^migrate-\d+ \d+,web \d+$/);
    t.equal(await push({ "README.md": "text" }), "");
    t.match(
      await push({ "app/values.yaml": "word: two" }),
      /^update Secret\/db, create Job\/migrate-\d+$/,
    );
    t.strictSame(await drift(), []);
  });

  await t.test("a kustomization is updated and healed, and runs each Job once", async (t) => {
    t.teardown(() => removeAll("overlay"));
    const { push, skein, services, versions, drift, untilRolledOut } = await followRepository(
      node,
      server,
      "overlay",
      {
        "kustomization.yaml":
          "{resources: [web.yaml, job.yaml], configMapGenerator: [{name: settings, envs: [env]}]}",
        env: "WORD=one",
        "web.yaml": deployment("{configMapRef: {name: settings}}"),
        "job.yaml": job("name: migrate", "one"),
      },
    );
    t.equal(
      await push({ "job.yaml": job("name: migrate", "two", "ttlSecondsAfterFinished: 0") }),
      "replace Job/migrate",
    );
    await until("the Job expires", async () => (await versions()).length === 1);
    t.match(await push({ env: "WORD=two" }), /^create ConfigMap\S+, update Deployment\/web$/);
    await untilRolledOut();
    t.equal(await skein("exec", "overlay/web", "sh", "-c", "echo $WORD"), "two\n");
    t.match(await skein("history", "overlay/web"), /^2 .*source@/m);
    await skein("scale", "overlay/web=2", "--detach");
    await until("self-healing", async () => (await services())[0]?.desired === 1);
    t.strictSame(await drift(), []);
  });

  await t.test("a commit that lacks a separator is refused, and prunes nothing", async (t) => {
    t.teardown(() => removeAll("plain"));
    const web = deployment("");
    const settings = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\n";
    const { push, skein, versions } = await followRepository(node, server, "plain", {
      "all.yaml": `${web}---\n${settings}`,
    });
    const before = await versions();
    t.match(await push({ "all.yaml": web + settings }), /^all.yaml:13: a second object/);
    t.strictSame(await versions(), before);
    await push({ "all.yaml": `${web}---\n${settings}data: {a: b, a: c}` });
    t.match(await skein("source", "status", "plain"), "all.yaml:17: the key `a` is repeated");
    t.strictSame(await versions(), before);
  });
});
