// Updates every kind of workload while a cluster is upgraded from a release. Of two nodes only
// the first votes, so the order of the upgrade decides which version leads.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { skein } from "../../scripts/run.ts";
import { sharedPodFilesPath } from "../../src/node/paths.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { testHostsUnavailable } from "../e2e/test-hosts.ts";
import { notFull } from "../tier.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { checkOutRelease, type Release, releases } from "./release.ts";

const skip = testHostsUnavailable() ?? false;
const timeout = 800_000;

const workloads = ["compose", "deployment", "statefulset"];
const claim = "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}";

/** Each workload has one replica with a volume, so an update must stop it first. */
function writeManifests(directory: string, node: string, version: number): void {
  const image = `skein-test/web:${version}`;
  const pods = (app: string) => `
  selector: {matchLabels: {app: ${app}}}
  template:
    metadata: {labels: {app: ${app}}}
    spec:
      nodeSelector: {kubernetes.io/hostname: ${node}}
      containers: [{name: main, image: "${image}", volumeMounts: [{name: data, mountPath: /data}]}]`;
  const compose = `
services:
  compose:
    image: ${image}
    volumes: ["data:/data"]
    x-machines: [${node}]
    deploy: {update_config: {monitor: 0s}}
volumes: {data: {}}`;
  const objects = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: files}
spec: ${claim}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: deployment}
spec: ${pods("deployment")}
      volumes: [{name: data, persistentVolumeClaim: {claimName: files}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: statefulset}
spec: ${pods("statefulset")}
  volumeClaimTemplates: [{metadata: {name: data}, spec: ${claim}}]`;
  writeFileSync(join(directory, "services.yaml"), compose);
  writeFileSync(join(directory, "objects.yaml"), objects);
}

type Order = { readonly first: number; readonly last: number };

/** Upgrades the host `first`, and then the host `last`, which runs the workloads. */
async function testUpgrade(t: Test, release: Release, { first, last }: Order): Promise<void> {
  const released = checkOutRelease(shortDirectory(t), release.commit);
  if (released === undefined) {
    t.pass("skipped", { skip: "needs the git history: the clone is shallow" });
    return;
  }
  const cluster = await DockerCluster.boot(t, [released, released]);
  const { hosts, watch } = cluster;
  const run = (cli: string, words: string) =>
    cluster.sh(first, `SKEIN_NAMESPACE=shop ${cli} ${words}`);
  const inEach = (cli: string, script: string) =>
    Promise.all(workloads.map((name) => run(cli, `exec ${name} sh -c '${script}'`)));
  const readEach = (cli: string) => inEach(cli, "echo $VERSION $(cat /data/row)");

  async function deploy(cli: string, version: number): Promise<void> {
    writeManifests(cluster.directory, `m${last}`, version);
    const files = ["services.yaml", "objects.yaml"];
    await Promise.all(files.map((file) => run(cli, `up -f ${file} --wait-timeout 180`)));
  }

  async function upgrade(number: number): Promise<void> {
    await hosts.signalDaemon(number, "SIGTERM");
    await cluster.install(number, skein);
    hosts.startDaemon(number);
    await cluster.untilReady();
  }

  await cluster.form();
  await deploy(released, 1);
  await inEach(released, "echo kept >/data/row");

  await t.test("updates complete on the old node, which lacks the new image", async (t) => {
    await upgrade(first);
    await cluster.sh(last, "docker rmi skein-test/web:2");
    await deploy(skein, 2);
    t.strictSame(await readEach(skein), ["2 kept", "2 kept", "2 kept"]);
    t.equal(await watch.leader(first), 1);
    const oldNodes = (await watch.nodes(first)).filter(
      ({ version }) => version === release.version,
    );
    t.strictSame(
      oldNodes.map(({ name }) => name),
      [`m${last}`],
    );
  });

  await t.test("upgrading the last node and deploying again replaces no container", async (t) => {
    const before = watch.allContainers();
    await upgrade(last);
    await cluster.untilVersionRaised();
    await deploy(skein, 2);
    t.strictSame(watch.allContainers(), before);
  });

  // Only 0.3 keeps the files of pods in /dev/shm, which a logout on the host empties.
  if (release === releases["0.3"]) {
    await t.test("a pod that 0.3 started gets back a token that the host deletes", async (t) => {
      const readToken = () =>
        run(skein, "exec deployment cat /var/run/secrets/kubernetes.io/serviceaccount/token");
      const token = await readToken();
      const node = (await watch.nodes(first)).find(({ name }) => name === `m${last}`);
      await cluster.sh(last, `rm ${sharedPodFilesPath(node?.id ?? "")}/*/*/..data/token`);
      await t.resolves(
        cluster.until("the token is back", async () => (await readToken().catch(String)) === token),
      );
    });
  }

  await t.test(
    "the old CLI updates the upgraded cluster",
    { skip: notFull ?? false },
    async (t) => {
      await deploy(released, 1);
      t.strictSame(await readEach(released), ["1 kept", "1 kept", "1 kept"]);
      t.match(await run(released, "backup backup.json"), /Saved .* Kubernetes objects/);
    },
  );

  await t.test("the old CLI reads the upgraded cluster", async (t) => {
    await run(released, "exec compose sh -c 'echo logged >/proc/1/fd/1'");
    const outputs = {
      status: /m1/,
      ls: /statefulset/,
      ps: /running/,
      "node ls": /m2\*? +ready/,
      "logs compose": /logged/,
      "history deployment": /web:2/,
      "why deployment": /deployment/,
      events: /statefulset/,
      "volume ls": /shop_data/,
      "owner ls": /shop_data/,
    };
    for (const [words, output] of Object.entries(outputs))
      t.match(await run(released, words), output, words);
  });
}

for (const release of [releases["0.3"], releases["0.4"]]) {
  const { version } = release;
  const inFullTier = { skip: notFull ?? skip, timeout };
  // The ci tier has time for one upgrade, and takes the one from the latest release.
  const options = release === releases["0.4"] ? { skip, timeout } : inFullTier;

  t.test(`an upgraded leader with a ${version} node`, options, (t) =>
    testUpgrade(t, release, { first: 1, last: 2 }),
  );

  t.test(`a ${version} leader with an upgraded node`, inFullTier, (t) =>
    testUpgrade(t, release, { first: 2, last: 1 }),
  );
}
