// Follows the guide's recipe for moving from k3s with Flux. Neither of those runs here: the test
// begins with a repository that Flux would deploy, and a directory of k3s's local-path provisioner.

import { chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { stringify } from "yaml";
import { capture, DemoNode, request, skein } from "../../../scripts/demo/cluster.ts";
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
} from "../../automation/gitops/sync/manifests.ts";
import { until } from "../../until.ts";
import { whyNoNode } from "../one-node.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

const skip =
  needs("bwrap", "sops", "helm", "kustomize", "docker-registry").skip || (await whyNoNode());
const guide = readFileSync(
  new URL("../../../docs/how-to/deploy-from-git.md", import.meta.url),
  "utf8",
);
const guideUrl = "https://git.example.com/acme/fleet.git";
const recipe = {
  addApps: `skein source add apps ${guideUrl} --branch skein --path apps --allow-cluster --self-heal --age-key-file age.key`,
  addChart: `skein source add db ${guideUrl} --branch skein --path charts/db -n shop --self-heal --age-key-file age.key --chart-host registry.example.com`,
  archive: "tar --numeric-owner -czf files.tgz -C /var/lib/rancher/k3s/storage/pvc-*_shop_files .",
  listVolumes: "skein volume ls",
  importVolume: "skein volume import VOLUME files.tgz --replace",
};
const password = "k3s-Xw41pLr7T";
const userId = 1234;

const template = pod("web", image, {
  terminationGracePeriodSeconds: 1,
  securityContext: { runAsUser: userId },
  containers: [
    {
      name: "main",
      image,
      imagePullPolicy: "Never",
      command: ["httpd", "-f", "-p", "8000", "-h", "/files"],
      envFrom: [{ secretRef: { name: "db" } }],
      volumeMounts: [{ name: "files", mountPath: "/files" }],
    },
  ],
  volumes: [{ name: "files", persistentVolumeClaim: { claimName: "files" } }],
});
const backend = { service: { name: "web", port: { number: 8000 } } };
const application = [
  core("Namespace", "shop"),
  core("PersistentVolumeClaim", "files", {
    spec: { ...claimSpec, storageClassName: "local-path" },
  }),
  web(image, { replicas: 1, template }),
  core("Service", "web", { spec: { selector: { app: "web" }, ports: [{ port: 8000 }] } }),
  core("Ingress", "web", {
    apiVersion: "networking.k8s.io/v1",
    spec: {
      ingressClassName: "traefik",
      rules: [{ http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }],
    },
  }),
];
const values = { database: "orders" };
const helmRelease = core("HelmRelease", "db", {
  apiVersion: "helm.toolkit.fluxcd.io/v2",
  spec: { chart: { spec: { chart: "db", version: "1.0.0" } }, values },
});

const kustomization = (...resources: string[]) => stringify({ namespace: "shop", resources });

/** Only the pod's user can read the file, so the move must keep its owner. */
function writeClaimData(storage: string): void {
  const claim = join(storage, "pvc-0b1f6c1e_shop_files");
  mkdirSync(claim, { recursive: true });
  writeFileSync(join(claim, "index.html"), "written on k3s", { mode: 0o600 });
  chownSync(join(claim, "index.html"), userId, userId);
}

t.test("an application moves from k3s with Flux", { skip, timeout: 600_000 }, async (t) => {
  const [section = ""] = /^## Move from k3s with Flux$.*?^##/ms.exec(guide) ?? [];
  t.strictSame(section.match(/(?<=^ +)(?:skein|tar) .*/gm), Object.values(recipe));

  const directory = clusterDirectory(t);
  const { server: git, repository, encrypt, writeOutside } = await startRendering(t);
  const registry = await startChartRegistry(t);
  const settings = stringify(config("settings", "{{ .Release.Name }} {{ .Values.database }}"));
  await registry.push(await packChart("1.0.0", { "templates/settings.yaml": settings }));
  const manifests = join(repository.directory, "apps/web.yaml");
  const node = new DemoNode({
    name: "n1",
    address: "127.0.247.11",
    directory,
    runtime: "docker",
    flags: [`--outbound-ca-file=${registry.caFile}`],
  });
  let volume: string | undefined;
  t.teardown(async () => {
    await node.skein("source", "rm", "apps");
    await node.skein("down", "-n", "shop", "-f", manifests, "--volumes");
    if (volume !== undefined) await node.skein("volume", "rm", volume);
    await node.remove();
  });
  await startCluster([node]);

  const { url, username } = repository.https;
  const access = `--username=${username} --password-file=password --ca-file=ca.pem`;
  const storage = join(git.root, "storage");
  const run = async (line: string) => {
    const command = line
      .replace(/^skein/, skein)
      .replace(guideUrl, `${url} ${access}`)
      .replace("registry.example.com", registry.host)
      .replace("/var/lib/rancher/k3s/storage", storage);
    const { status, stdout, stderr } = await capture("env", ["-C", git.root, "sh", "-c", command], {
      env: { SKEIN_HOST: node.socketPath, DOCKER_CONFIG: git.root },
    });
    assert(status === 0, `${line} exited with ${status}: ${stderr}`);
    return stdout.trim();
  };
  const auth = btoa(`${registry.login.username}:${registry.login.password}`);
  writeOutside("config.json", JSON.stringify({ auths: { [registry.host]: { auth } } }));
  await run("skein registry login registry.example.com");

  const ageKey = generateAgeKey();
  writeOutside("age.key", `# public key: ${toRecipient(ageKey)}\n${ageKey}\n`);
  writeClaimData(storage);
  await repository.commit({
    "apps/kustomization.yaml": kustomization("web.yaml", "secret.yaml", "release.yaml"),
    "apps/web.yaml": application.map((object) => stringify(object)).join("---\n"),
    "apps/release.yaml": stringify(helmRelease),
    "apps/secret.yaml": encrypt(
      toRecipient(ageKey),
      "secret.yaml",
      stringify(secret(password)),
      "--encrypted-regex=^(data|stringData)$",
    ),
  });
  await repository.git("switch", "--create", "skein");

  await t.rejects(run(recipe.addApps), /custom resource of Flux/, "a leftover is refused");
  t.strictSame(await node.json("ls"), [], "and nothing is deployed");

  await repository.commit({
    "apps/kustomization.yaml": kustomization("web.yaml", "secret.yaml"),
    "apps/release.yaml": null,
    "charts/db/Chart.yaml": stringify({
      apiVersion: "v2",
      name: "shop",
      version: "0.1.0",
      dependencies: [{ name: "db", version: "1.0.0", repository: registry.repository }],
    }),
    "charts/db/values.yaml": stringify({ db: values }),
  });
  await run(recipe.addApps);
  await run(recipe.addChart);
  await run(recipe.archive);
  volume = /\bshop_files-\w+/.exec(await run(recipe.listVolumes))?.[0];
  assert(volume !== undefined, "the claim's volume is listed");
  await run(recipe.importVolume.replace("VOLUME", volume));

  await until("the Ingress serves the claim's old data", async () => {
    const body = await request({ host: node.address, port: 8080 }).catch(String);
    return body === "written on k3s";
  });
  t.equal(await run("skein exec shop/web -- sh -c 'echo $password'"), password);
  t.has(
    await node.get("/api/v1/namespaces/shop/configmaps/settings"),
    { data: { value: "db orders" } },
    "the release has its old name and values",
  );
  for (const name of ["apps", "db"])
    t.has(await node.get(`/v1/sources/${name}`), { phase: "synced" });
});
