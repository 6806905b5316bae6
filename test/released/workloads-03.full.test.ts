// This checkout takes over the running containers of release 0.3 in a stopped upgrade.

import t from "tap";
import { sharedPodFilesPath } from "../../src/node/paths.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { testHostsUnavailable } from "../e2e/test-hosts.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { releases, requireRelease } from "./release.ts";
import { manageWorkloads } from "./workloads.ts";

const skip = testHostsUnavailable() ?? false;

t.test("the workloads of 0.3 outlast a stopped upgrade", { skip, timeout: 800_000 }, async (t) => {
  const released = requireRelease(shortDirectory(t), releases["0.3"]);
  const cluster = await DockerCluster.boot(t, [released, released]);
  const { watch } = cluster;
  const workloads = manageWorkloads(cluster, { from: 1, on: 2 });
  await cluster.form();
  await workloads.deploy(1);
  await workloads.writeRows("kept");

  await t.test("upgrading and deploying again replaces no container", async (t) => {
    const before = watch.allContainers();
    await cluster.upgrade(...cluster.numbers);
    await workloads.deploy(1);
    t.strictSame(watch.allContainers(), before);
  });

  // Only 0.3 keeps the files of pods in /dev/shm, which a logout on the host empties.
  await t.test("a pod gets back a token that the host deletes", async (t) => {
    const readToken = () =>
      workloads.run("exec deployment cat /var/run/secrets/kubernetes.io/serviceaccount/token");
    const token = await readToken();
    const node = (await watch.nodes(1)).find(({ name }) => name === "m2");
    if (node === undefined) throw new Error("The cluster has no node m2.");
    await cluster.sh(2, `rm ${sharedPodFilesPath(node.id)}/*/*/..data/token`);
    await t.resolves(
      cluster.until("the token is back", async () => (await readToken().catch(String)) === token),
    );
  });

  await t.test("an update keeps the data", async (t) => {
    await workloads.deploy(2);
    t.strictSame(await workloads.read(), ["2 kept", "2 kept", "2 kept"]);
  });
});
