import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import t from "tap";
import { launchBrowser, startRelay, whyNoBrowser } from "../../../scripts/dashboard/browser.ts";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import type { SourceView } from "../../../src/api/contract/workloads/sources.ts";
import { assert } from "../../../src/lib/index.ts";
import { testImage as image } from "../../agent/runtime/docker-fixture.ts";
import type { Files } from "../../automation/gitops/git-server.ts";
import { needs, startRendering } from "../../automation/gitops/render-harness.ts";
import { until } from "../../until.ts";
import { whyNoNode } from "../one-node.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";
import { Tab } from "../ui/tab.ts";

/** One daemon with real Docker deploys a build, SOPS secrets and a chart from one repository. */

const skip = needs("bwrap", "sops", "helm").skip || (await whyNoNode());
const namespaces = ["gitbuild", "gitchart"];
const password = randomBytes(12).toString("hex");

function compose(environment: object = {}): Files {
  const web = {
    build: { context: "web", no_cache: true },
    init: true,
    command: ["sleep", "3600"],
    environment,
    secrets: ["password"],
    volumes: ["../shared:/shared:ro"],
    deploy: { update_config: { monitor: "1s" } },
  };
  return {
    "gitbuild/compose.yaml": JSON.stringify({
      services: { web },
      secrets: { password: { file: "password" } },
    }),
  };
}

const deployment = `apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  replicas: 0
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}, annotations: {roll: {{ randAlpha 8 | quote }} }}
    spec: {containers: [{name: api, image: "${image}", imagePullPolicy: Never}]}
---
apiVersion: v1
kind: Secret
metadata: {name: api}
stringData: {password: {{ quote .Values.password }} }
`;

t.test("sources of several formats", { skip, timeout: 400_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const { server, repository, encrypt, writeOutside } = await startRendering(t);
  const node = new DemoNode({ name: "n1", address: "127.0.186.2", directory, runtime: "docker" });
  t.teardown(async () => {
    await node.skein("ns", "rm", "gitbuild");
    await node.remove();
  });
  await startCluster([node]);
  const skein = async (...args: readonly string[]) => {
    const { status, stdout, stderr } = await node.skein(...args);
    assert(status === 0, `skein ${args.join(" ")} exited with ${status}: ${stderr}`);
    return stdout.trim();
  };
  const listServices = () => node.json<ServiceView[]>("ls");
  const push = async (files: Files) => {
    const commit = await repository.commit(files);
    await until("both sources have tried the commit", async () => {
      const sources = await node.get<SourceView[]>("/v1/sources");
      return !!sources?.every(({ error, synced }) => error || synced?.commit === commit);
    });
    return commit;
  };
  const recipient = await skein("source", "key");
  await repository.commit({
    ...compose(),
    "gitbuild/web/Dockerfile": `FROM ${image}\nRUN echo built >/built && date >/date`,
    "gitbuild/password": encrypt(await skein("source", "key", "gitbuild"), "password", password),
    "shared/file": "shared\n",
    "gitchart/Chart.yaml": "{apiVersion: v2, name: api, version: 1.0.0}",
    "gitchart/values.yaml": encrypt(recipient, "values.yaml", `password: "${password}"`),
    "gitchart/templates/api.yaml": deployment,
  });
  const keys = [`--ssh-key=${server.root}/ssh_key`, `--known-hosts=${server.root}/known_hosts`];
  for (const name of namespaces)
    await skein(
      "source",
      "add",
      "--allow-builds",
      name,
      repository.ssh.url,
      `--path=${name}`,
      "--interval=2s",
      ...keys,
    );

  await t.test(
    "the container has its image, files and secret, and the disk no plaintext",
    async (t) => {
      t.equal(
        await skein(
          "exec",
          "gitbuild/web",
          "--",
          "cat",
          "/built",
          "/shared/file",
          "/run/secrets/password",
        ),
        `built\nshared\n${password}`,
      );
      const patterns = [password, btoa(password), "AGE-SECRET-KEY", "OPENSSH PRIVATE"].join("\n");
      t.equal(spawnSync("grep", ["-rlF", patterns, directory]).status, 1);
    },
  );

  await t.test("another commit neither builds again nor draws new random values", async (t) => {
    const before = await listServices();
    await push({ ...compose({ MODE: "new" }), "gitchart/README.md": "API" });
    const after = await listServices();
    t.strictSame(
      after.map(({ name, revision }) => [name, revision]),
      [
        ["web", 2],
        ["api", 1],
      ],
    );
    t.equal(after[0]?.spec.template.image, before[0]?.spec.template.image);
  });

  await t.test("a restored cluster has the same age key", async (t) => {
    const args = [
      join(server.root, "backup.json"),
      `--passphrase-file=${writeOutside("phrase", password)}`,
    ];
    await skein("backup", ...args);
    const restored = new DemoNode({
      name: "n2",
      address: "127.0.186.3",
      directory,
      runtime: "process",
    });
    t.teardown(() => restored.remove());
    await startCluster([restored]);
    const { stderr } = await restored.skein("restore", ...args, "--detach");
    t.equal((await restored.skein("source", "key")).stdout.trim(), recipient, "the recipient", {
      stderr,
    });
  });

  await t.test(
    "the dashboard shows commit, drift and a failed build",
    { skip: whyNoBrowser },
    async (t) => {
      const commit = await push({
        "gitbuild/web/Dockerfile": `FROM ${image}\nRUN echo $((6 * 7)) errors; false`,
      });
      await skein("scale", "gitbuild/web=2", "-d");
      await using browser = await launchBrowser();
      await using relay = startRelay(node.socketPath);
      await using tab = await Tab.open(browser, await relay.address());
      const list = tab.page.locator("section", { hasText: "Git sources" });
      await list.getByText(`synced ${commit.slice(0, 12)}`).waitFor();
      t.strictSame(await tab.axeViolations(), []);
      await list.getByRole("link", { name: "gitbuild" }).click();
      for (const text of ["42 errors", "service/web: modified"])
        await tab.page.locator(".facts").getByText(text).waitFor();
      t.strictSame([...(await tab.axeViolations()), ...tab.errors], []);
    },
  );
});
