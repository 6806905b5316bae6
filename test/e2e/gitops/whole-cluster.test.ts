// Brings up an empty cluster from one repository, with the commands of the guide.

import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import t from "tap";
import { stringify } from "yaml";
import { capture, DemoNode, request } from "../../../scripts/demo/cluster.ts";
import type { NodeView, ServiceView } from "../../../src/api/contract/index.ts";
import type { SourceView } from "../../../src/api/contract/workloads/sources.ts";
import { generateAgeKey, toRecipient } from "../../../src/automation/gitops/render/io/age-key.ts";
import { assert } from "../../../src/lib/index.ts";
import { testImage as image } from "../../agent/runtime/docker-fixture.ts";
import { packChart, startChartRegistry } from "../../automation/gitops/charts/chart-server.ts";
import { needs, startRendering } from "../../automation/gitops/render-harness.ts";
import {
  claimSpec,
  config,
  core,
  pod,
  secret,
  web,
  withMetadata,
} from "../../automation/gitops/sync/manifests.ts";
import { until } from "../../until.ts";
import { shortTimeouts, whyNoNode } from "../one-node.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

const skip = needs("bwrap", "sops", "helm", "docker-registry").skip || (await whyNoNode());
const guide = readFileSync(
  new URL("../../../docs/how-to/deploy-from-git.md", import.meta.url),
  "utf8",
);
const guideUrl = "https://git.example.com/acme/all.git";
const guideCommands = [
  `skein source add cluster ${guideUrl} --path cluster --allow-cluster --age-key-file age.key`,
  `skein source add postgres ${guideUrl} --path postgres -n data --manifest secrets.yaml --chart-host registry.example.com --age-key-file age.key`,
  `skein source add shop ${guideUrl} --path shop --age-key-file age.key`,
];
const password = randomBytes(12).toString("hex");
const rotated = randomBytes(12).toString("hex");
const port = 8191;

const idle = { ...shortTimeouts, image, init: true, command: ["sleep", "3600"] };
const server = {
  ...idle,
  command: [
    "sh",
    "-c",
    "echo -n $PASSWORD $$URL $$(cat /settings) >/index.html; exec httpd -f -h /",
  ],
  environment: { URL: "db://$PASSWORD" },
  configs: ["settings"],
  ports: [`${port}:80`],
};
const compose = (services: object) =>
  JSON.stringify({ services, configs: { settings: { content: "key=$PASSWORD" } } });

function deployment(container = {}, spec = {}) {
  const main = {
    name: "main",
    image,
    imagePullPolicy: "Never",
    command: idle.command,
    envFrom: [{ secretRef: { name: "db" } }],
    ...container,
  };
  return web(image, {
    replicas: 1,
    template: pod("web", image, { terminationGracePeriodSeconds: 1, containers: [main], ...spec }),
  });
}

const chartTemplates = {
  "templates/secret.yaml": stringify(secret("{{ .Values.password }}")),
  "templates/claim.yaml": stringify(
    core("PersistentVolumeClaim", "files", { spec: { ...claimSpec, storageClassName: "fast" } }),
  ),
  "templates/web.yaml": stringify(
    deployment(
      { volumeMounts: [{ name: "files", mountPath: "/files" }] },
      { volumes: [{ name: "files", persistentVolumeClaim: { claimName: "files" } }] },
    ),
  ),
};

t.test("one repository brings up a whole cluster", { skip, timeout: 600_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const { server: git, repository, encrypt, writeOutside } = await startRendering(t);
  const registry = await startChartRegistry(t);
  await registry.push(await packChart("1.0.0", chartTemplates));
  const flags = [`--outbound-ca-file=${registry.caFile}`];
  const node = new DemoNode({
    name: "n1",
    address: "127.0.177.11",
    directory,
    runtime: "docker",
    flags,
  });
  t.teardown(async () => {
    await node.skein("ns", "rm", "shop");
    const [self] = (await node.get<NodeView[]>("/v1/nodes")) ?? [];
    await node.remove();
    const pods = await capture("docker", ["ps", "-aq", "--filter", `label=skein.node=${self?.id}`]);
    await capture("docker", ["rm", "--force", ...pods.stdout.trim().split("\n")]);
  });
  await startCluster([node]);
  const skein = async (...args: readonly string[]) => {
    const { status, stdout, stderr } = await node.skein(...args);
    assert(status === 0, `skein ${args.join(" ")} exited with ${status}: ${stderr}`);
    return stdout.trim();
  };
  const source = (name: string) => node.get<SourceView>(`/v1/sources/${name}`);
  const listShop = async () =>
    (await node.get<ServiceView[]>("/v1/services?namespace=shop"))?.map(({ name }) => name).sort();
  const untilServed = (value: string) =>
    until(
      "the values are served",
      async () =>
        (await request({ host: node.address, port }).catch(String)) ===
        `${value} db://${value} key=${value}`,
    );
  const ageKey = generateAgeKey();
  const recipient = toRecipient(ageKey);
  const inTools = (object: object) => stringify(withMetadata(object, { namespace: "tools" }));
  await repository.commit({
    "cluster/namespaces.yaml": ["data", "shop", "tools"]
      .map((name) => stringify(withMetadata(core("Namespace", name), { labels: { team: name } })))
      .join("---\n"),
    "cluster/class.yaml": stringify(
      core("StorageClass", "fast", { apiVersion: "storage.k8s.io/v1", provisioner: "skein/local" }),
    ),
    "cluster/secret.yaml": encrypt(recipient, "a.yaml", inTools(secret(password))),
    "cluster/web.yaml": inTools(deployment()),
    "postgres/Chart.yaml": stringify({
      apiVersion: "v2",
      name: "postgres",
      version: "0.1.0",
      dependencies: [{ name: "db", version: "1.0.0", repository: registry.repository }],
    }),
    "postgres/secrets.yaml": encrypt(recipient, "a.yaml", stringify({ db: { password } })),
    "shop/compose.yaml": compose({ web: server, cache: idle }),
    "shop/.env": encrypt(recipient, "a.env", `PASSWORD=${password}`),
    "agent/compose.yaml": JSON.stringify({
      services: { agent: { ...idle, cap_add: ["NET_ADMIN"] } },
    }),
  });
  const auth = btoa(`${registry.login.username}:${registry.login.password}`);
  writeOutside("config.json", JSON.stringify({ auths: { [registry.host]: { auth } } }));
  process.env["DOCKER_CONFIG"] = git.root;
  await skein("registry", "login", registry.host);
  const { url, username } = repository.https;
  const access = [
    `--username=${username}`,
    `--password-file=${git.root}/password`,
    `--ca-file=${git.root}/ca.pem`,
  ];

  await t.test("the guide's commands deploy all three folders", async (t) => {
    const actual = new Map([
      [guideUrl, url],
      ["registry.example.com", registry.host],
      ["age.key", writeOutside("age.key", ageKey)],
    ]);
    t.ok(guide.includes(guideCommands.join("\n")));
    for (const line of guideCommands) {
      const [_program, ...args] = line.split(" ").map((word) => actual.get(word) ?? word);
      await skein(...args, ...access);
    }
    await untilServed(password);
    for (const service of ["data/web", "tools/web"])
      t.equal(await skein("exec", service, "--", "sh", "-c", "echo $password"), password);
    t.has(await node.get("/api/v1/namespaces/data/persistentvolumeclaims/files"), {
      status: { phase: "Bound" },
    });
    for (const name of ["cluster", "postgres", "shop"])
      t.has(await source(name), { phase: "synced" });
  });

  await t.test("a second project shares the namespace, given the grant it needs", async (t) => {
    const added = await node.skein(
      "source",
      "add",
      "agent",
      url,
      "--path=agent",
      "-n",
      "shop",
      ...access,
    );
    t.match(added.stderr, "skein source set agent --allow-cluster");
    await skein("source", "set", "agent", "--allow-cluster");
    t.strictSame(await listShop(), ["agent", "cache", "web"]);
  });

  await t.test("a sealed value rotates and rolls back, and is never on the disk", async (t) => {
    const newKey = generateAgeKey();
    await repository.commit({
      "shop/.env": encrypt(toRecipient(newKey), "a.env", `PASSWORD=${rotated}`),
    });
    await skein("source", "set", "shop", "--age-key-file", writeOutside("new.key", newKey));
    await untilServed(rotated);
    await skein("rollback", "shop/web", "--detach");
    await untilServed(password);
    const patterns = [password, rotated, btoa(password), btoa(`key=${password}`), ageKey];
    t.equal(spawnSync("grep", ["-rlF", patterns.join("\n"), directory]).status, 1);
  });

  await t.test("a failed rename prunes nothing and gives the port back", async (t) => {
    const commit = await repository.commit({
      "shop/compose.yaml": compose({ app: { ...server, command: ["false"] } }),
    });
    await skein("source", "sync", "shop", "--detach");
    await until("the rollout fails", async () => {
      const view = await source("shop");
      return view?.synced?.commit === commit && view.rollout.state === "failed";
    });
    t.strictSame(await listShop(), ["agent", "app", "cache", "web"]);
    await untilServed(password);
    await repository.commit({ "shop/compose.yaml": compose({ app: server }) });
    await skein("source", "sync", "shop");
    t.strictSame(await listShop(), ["agent", "app"]);
    await untilServed(rotated);
  });

  await t.test("a default source neither reads nor writes outside its namespace", async (t) => {
    const lookup = config("copy", "{{ (lookup `v1` `Secret` `tools` `db`).data.password }}");
    for (const [template, refusal] of [
      [stringify(lookup), /limited to the namespaces data/],
      [inTools(config("copy")), /--allow-namespace tools/],
    ] as const) {
      await repository.commit({ "postgres/templates/copy.yaml": template });
      t.match(await node.skein("source", "sync", "postgres"), { status: 1, stderr: refusal });
    }
    await skein(
      "source",
      "set",
      "postgres",
      "--allow-namespace=tools",
      `--chart-host=${registry.host}`,
    );
    t.has(await node.get("/api/v1/namespaces/tools/configmaps/copy"), { kind: "ConfigMap" });
  });
});
