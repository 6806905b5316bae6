// Release 0.3 deploys a chart without a Helm release. This checkout starts on its data, and
// takes the chart over.

import { rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { deliveryToolsPath, findDeliveryTool } from "../../scripts/delivery-tools.ts";
import { DemoNode } from "../../scripts/demo/cluster.ts";
import { skein } from "../../scripts/run.ts";
import { runProgram } from "../../src/lib/io/run-program.ts";
import { testImage } from "../agent/runtime/docker-fixture.ts";
import { startGitServer } from "../automation/gitops/git-server.ts";
import {
  chartFile,
  deployment,
  hook,
  job,
  keptSecret,
  onlyOnInstall,
  randomSecret,
} from "../automation/gitops/releases/charts.ts";
import { followRepository } from "../e2e/gitops/followed-repository.ts";
import { whyNoNode } from "../e2e/one-node.ts";
import { clusterDirectory, startCluster, untilReady } from "../e2e/process-cluster.ts";
import { until } from "../until.ts";
import { checkOutRelease, releases } from "./release.ts";

const directory = clusterDirectory(t);
const released = checkOutRelease(directory, releases["0.3"].commit) ?? "";
const missing = released
  ? ["helm", "kubectl", "bwrap"].find((name) => !findDeliveryTool(name))
  : "the git history";
const skip = missing ? `needs ${missing}` : await whyNoNode();
process.env["PATH"] = deliveryToolsPath;

const shell = (script: string) =>
  `image: "${testImage}", imagePullPolicy: Never, command: [sh, -c, "${script}"]`;
const chart = {
  "Chart.yaml": chartFile,
  "values.yaml": "migration: exit 0",
  "templates/db.yaml": keptSecret,
  "templates/token.yaml": randomSecret("token"),
  "templates/key.yaml": randomSecret("key", hook("pre-install")),
  "templates/web.yaml": deployment(shell("sleep 3600"), 'roll: "{{ randAlpha 8 }}"'),
  "templates/seed.yaml": onlyOnInstall(job("seed", "", shell("exit 0"))),
  "templates/migrate.yaml": job(
    "migrate",
    hook("pre-install,pre-upgrade", "hook-succeeded"),
    shell("{{ .Values.migration }}"),
  ),
};

t.setTimeout(600_000);

t.test("a chart source of 0.3 becomes a release", { skip, timeout: 600_000 }, async (t) => {
  await using resources = new AsyncDisposableStack();
  const server = resources.use(await startGitServer());
  const program = join(directory, "skein");
  symlinkSync(released, program);
  const node = new DemoNode({
    name: "n1",
    address: "127.0.176.21",
    directory,
    runtime: "docker",
    program: [program],
  });
  resources.defer(async () => {
    await node.skein("source", "rm", "shop");
    await node.skein("down", "-y", "-n", "shop");
    await node.remove();
  });
  await startCluster([node]);
  const source = await followRepository(node, server, "shop", chart);
  const kubeconfig = join(directory, "kubeconfig");
  writeFileSync(kubeconfig, await source.skein("kubeconfig"), { mode: 0o600 });
  const run = (tool: string, words: string) =>
    runProgram([
      "env",
      `HOME=${directory}`,
      tool,
      `--kubeconfig=${kubeconfig}`,
      "--namespace=shop",
      ...words.split(" "),
    ]);
  const describe = (what: string) =>
    run("kubectl", `get ${what} --output=custom-columns=:.metadata.uid,:.data,:..restartCount`);
  const describeAll = () => describe("secrets,jobs,pods --selector=owner!=helm");
  const history = async () =>
    JSON.parse(await run("helm", "history shop --output=json")).map(
      ({ status }: { status: string }) => status,
    );
  await run("kubectl", "wait --for=condition=Complete job --all --timeout=120s");
  const before = await describeAll();
  const passwords = await describe("secrets db key");

  await t.test("no Secret changes, no pod restarts and no hook runs", async (t) => {
    await node.stop("SIGTERM");
    rmSync(program);
    symlinkSync(skein, program);
    await node.start(undefined);
    await untilReady([node]);
    await until("the release exists", async () => {
      await source.skein("source", "sync", "shop");
      return (await run("helm", "list --short")).includes("shop");
    });
    t.equal(await source.push({ "values.yaml": "migration: exit 0 # a comment" }), "");
    t.strictSame(await history(), ["deployed"]);
    t.equal(await describeAll(), before);
    t.strictSame(await source.drift(), []);
  });

  await t.test("the next change is an upgrade, which outlasts a killed leader", async (t) => {
    await source.repository.commit({
      "values.yaml": "migration: until test -e /done; do sleep 1; done",
    });
    const inMigration = async (...command: string[]) =>
      (await node.skein("exec", "shop/migrate", ...command)).status === 0;
    await until("the migration runs", () => inMigration("sh", "-c", "exit 0"));
    t.strictSame(await history(), ["deployed", "pending-upgrade"]);
    await node.stop("SIGKILL");
    await node.start(undefined);
    await untilReady([node]);
    // A second run of the hook would never end.
    await until("the migration is reached", () => inMigration("sh", "-c", ": >/done"));
    await until("the upgrade ends", async () => (await history()).at(-1) === "deployed");
    t.strictSame(await history(), ["superseded", "deployed"]);
    t.equal(await describe("secrets db key"), passwords);
  });
});
