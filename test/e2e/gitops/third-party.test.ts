// A source with a chart from a private registry, and with webhooks on an ingress host.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import t from "tap";
import { stringify } from "yaml";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { StatusView } from "../../../src/api/contract/index.ts";
import type { SourceView } from "../../../src/api/contract/workloads/sources.ts";
import { assert } from "../../../src/lib/index.ts";
import { packChart, startChartRegistry } from "../../automation/gitops/charts/chart-server.ts";
import { type Files, startGitServer } from "../../automation/gitops/git-server.ts";
import { needs } from "../../automation/gitops/render-harness.ts";
import { until } from "../../until.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

const host = "hooks.test";
const webhookPath = "/v1/sources/shop/webhook";
const secret = "0123456789abcdef";
const template = `{{- $old := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Release.Name }} }
data:
  id: {{ if $old }}{{ $old.data.id }}{{ else }}{{ randAlpha 16 }}{{ end }}
  chart: {{ .Chart.Name }} {{ .Chart.Version }} {{ .Values.size }}
`;
const options = { ...needs("git", "helm", "bwrap", "docker-registry"), timeout: 500_000 };

t.test("a source follows a third-party chart by webhooks", options, async (t) => {
  const directory = clusterDirectory(t);
  await using server = await startGitServer();
  const repository = await server.createRepository("shop");
  const registry = await startChartRegistry(t);
  for (const version of ["1.0.0", "1.1.0"])
    await registry.push(await packChart(version, { "templates/map.yaml": template }));
  const flags = ["--timing=lan", "--https-port=8443", `--outbound-ca-file=${registry.caFile}`];
  const createNode = (n: number) =>
    new DemoNode({
      name: `n${n}`,
      address: `127.0.175.${n}`,
      directory,
      runtime: "process",
      flags,
    });
  const nodes = [createNode(1), createNode(2), createNode(3)] as const;
  let node = nodes[1];
  t.teardown(() => Promise.all(nodes.map((member) => member.remove())));
  await startCluster(nodes);

  const skein = async (...args: readonly string[]) => {
    const { status, stdout, stderr } = await node.skein(...args);
    assert(status === 0, `skein ${args.join(" ")} exited with ${status}: ${stderr}`);
    return stdout;
  };
  const save = (name: string, text: string) => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const source = () => node.get<SourceView>("/v1/sources/shop");
  const readData = async () =>
    (await node.get<{ data: object }>("/api/v1/namespaces/shop/configmaps/main"))?.data;
  const pin = (version: string) => {
    const dependencies = [{ name: "db", version, repository: registry.repository }];
    return {
      "app/Chart.yaml": stringify({
        apiVersion: "v2",
        name: "shop",
        version: "0.1.0",
        dependencies,
      }),
    };
  };
  let ca = "";
  const send = async (method: string, path: string, token = secret) => {
    const headers = { host, "x-gitlab-token": token };
    const target = { host: node.address, port: 8443, agent: false };
    const outgoing = request({ ...target, method, path, headers, ca, maxVersion: "TLSv1.2" });
    const [response] = await once(outgoing.end(), "response");
    return response.resume().statusCode;
  };
  const notify = () =>
    until(
      "the webhook is accepted",
      async () => (await send("POST", webhookPath).catch(String)) === 202,
    );
  /** Returns the error of the sync, or its phase. */
  const push = async (files: Files) => {
    const commit = await repository.commit(files);
    await notify();
    await until(commit, async () => {
      const view = await source();
      return (
        view?.phase !== "syncing" && (view?.attemptedCommit ?? view?.synced?.commit) === commit
      );
    });
    const view = await source();
    return view?.error?.message ?? view?.phase;
  };

  const cluster = [
    `--kubeconfig=${save("kubeconfig", await skein("kubeconfig"))}`,
    "--namespace=shop",
    "--create-namespace",
  ];
  await registry.helm(
    "install",
    "main",
    `${registry.repository}/db`,
    "--version=1.0.0",
    "--set=size=large",
    ...cluster,
  );
  const installed = await readData();
  t.has(installed, { chart: "db 1.0.0 large" });

  await t.test("a release from a registry is adopted, given its host and a login", async (t) => {
    await repository.commit({ ...pin("1.0.0"), "app/values.yaml": "db: {size: large}" });
    const settings = [
      `--username=${repository.https.username}`,
      `--password-file=${join(server.root, "password")}`,
      `--ca-file=${join(server.root, "ca.pem")}`,
      "--path=app",
      "--release=main",
      "--interval=1h",
    ];
    const added = await node.skein("source", "add", "shop", repository.https.url, ...settings);
    t.match(added.stderr, `--chart-host ${registry.host}`);
    const allowed = await node.skein("source", "set", "shop", `--chart-host=${registry.host}`);
    t.match(allowed.stderr, `skein registry login ${registry.host}`);
    const auth = btoa(`${registry.login.username}:${registry.login.password}`);
    save("config.json", JSON.stringify({ auths: { [registry.host]: { auth } } }));
    process.env["DOCKER_CONFIG"] = directory;
    await skein("registry", "login", registry.host, "-n", "shop");
    await skein("source", "sync", "shop");
    t.strictSame(await readData(), installed);
  });

  await t.test("an ingress host takes webhooks over TLS 1.2, and nothing else", async (t) => {
    const setHost = ["source", "set", "shop", `--webhook-host=${host}`];
    t.match((await node.skein(...setHost)).stderr, "--webhook-secret-file");
    await skein(
      "source",
      "set",
      "shop",
      `--webhook-host=${host}`,
      `--webhook-secret-file=${save("secret", secret)}`,
    );
    await until("the certificate", async () => /valid/.test(await skein("certificate", "ls")));
    ca = await skein("ca", "--pem");
    await notify();
    t.equal(await push(pin("1.1.0")), "synced");
    t.strictSame(await readData(), { ...installed, chart: "db 1.1.0 large" });
    t.equal(await send("POST", webhookPath, "wrong"), 401);
    t.equal(await send("GET", webhookPath), 405);
    for (const path of ["/", "/v1/status", "/v1/sources/shop", `${webhookPath}/../sync`])
      t.equal(await send("POST", path), 404, path);
    t.match(await skein("why", `https://${host}:8443${webhookPath}`), "receives its webhooks");
  });

  await t.test("a registry's outage changes nothing, also on a new leader", async (t) => {
    await registry.stop();
    t.equal(await push({ "app/values.yaml": "db: {size: huge}" }), "synced", "from the cache");
    const status = await node.get<StatusView>("/v1/status");
    const leader = nodes.find(({ name }) => name === status?.leader);
    node = leader === nodes[1] ? nodes[2] : nodes[1];
    await leader?.stop("SIGKILL");
    t.equal(await push({ "README.md": "Shop" }), "synced", "an unrelated commit needs no chart");
    t.match(await push(pin("1.2.0")), /Cannot fetch the chart db 1.2.0 .*ECONNREFUSED/);
    t.equal(await push(pin("1.1.0")), "synced", "nor does a revert");
    t.strictSame(await readData(), { ...installed, chart: "db 1.1.0 huge" });
  });
});
