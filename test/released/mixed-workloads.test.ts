// Updates every kind of workload while a cluster is upgraded from 0.6. Of two nodes
// only the first votes, so the order of the upgrade decides which version leads.

import t, { type Test } from "tap";
import { skein } from "../../scripts/run.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { testHostsUnavailable } from "../e2e/test-hosts.ts";
import { notFull } from "../tier.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { previousRelease, requireRelease } from "./release.ts";
import { manageWorkloads } from "./workloads.ts";

const skip = testHostsUnavailable() ?? false;
const timeout = 800_000;

type Order = { readonly first: number; readonly last: number };

/** Upgrades the host `first`, and then the host `last`, which runs the workloads. */
async function testUpgrade(t: Test, { first, last }: Order): Promise<void> {
  const released = requireRelease(shortDirectory(t), previousRelease);
  const cluster = await DockerCluster.boot(t, [released, released]);
  const { watch } = cluster;
  const workloads = manageWorkloads(cluster, { from: first, on: last });
  await cluster.form();
  await workloads.deploy(1);
  await workloads.writeRows("kept");

  await t.test("updates complete on the old node, which lacks the new image", async (t) => {
    await cluster.upgrade(first);
    await cluster.sh(last, "docker rmi skein-test/web:2");
    await workloads.deploy(2);
    t.strictSame(await workloads.read(), ["2 kept", "2 kept", "2 kept"]);
    t.equal(await watch.leader(first), 1);
    const oldNodes = (await watch.nodes(first)).filter(
      ({ version }) => version === previousRelease.version,
    );
    t.strictSame(
      oldNodes.map(({ name }) => name),
      [`m${last}`],
    );
  });

  await t.test("the new CLI inspects and backs up the cluster through the old node", async (t) => {
    const run = (words: string) => cluster.sh(last, `${skein} ${words}`);
    t.match(await run("status"), /3 of 3 running/);
    t.match(await run("node ls"), /m2\*? +ready/);
    t.match(await run("backup backup.json --no-secrets"), /Saved 1 service.* Kubernetes objects/);
  });

  await t.test("upgrading the last node and deploying again replaces no container", async (t) => {
    const before = watch.allContainers();
    await cluster.upgrade(last);
    await cluster.untilVersionRaised();
    await workloads.deploy(2);
    t.strictSame(watch.allContainers(), before);
  });
}

t.test("an upgraded leader with an old node", { skip, timeout }, (t) =>
  testUpgrade(t, { first: 1, last: 2 }),
);

t.test("an old leader with an upgraded node", { skip: notFull ?? skip, timeout }, (t) =>
  testUpgrade(t, { first: 2, last: 1 }),
);
