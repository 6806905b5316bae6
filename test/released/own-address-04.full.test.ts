import { symlinkSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { shortDirectory } from "../e2e/directory.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "../e2e/discovery/cluster.ts";
import {
  checkIsolated,
  checkPeersConnect,
  onlyAddress,
  peerService,
  readOwnAddresses,
  slotAddress,
} from "../e2e/discovery/own-address.checks.ts";
import { releases, requireRelease } from "./release.ts";
import { upgradeStopped } from "./upgrade-stopped.ts";

const skip = clusterUnavailable() ?? false;

t.test("own addresses beside containers of 0.4", { skip, timeout: 600_000 }, async (t) => {
  const directory = shortDirectory(t);
  const released = requireRelease(directory, releases["0.4"]);
  const skein = join(directory, "skein");
  symlinkSync(released, skein);
  const cluster = await ProbeCluster.start(t, { skein, withoutNft: [2] });
  const old = peerService();
  await cluster.up("one", { services: { old } });
  const containers = async () => (await cluster.tasks("one/old")).map((task) => task.containerId);
  const before = await containers();

  await upgradeStopped(cluster, skein);
  await cluster.up("one", { services: { old, new: peerService() } });
  await cluster.up("two", { services: { peer: peerService() } });

  await t.test("old containers keep running, and new ones get their slot's address", async (t) => {
    t.strictSame(await containers(), before);
    for (const on of numbers) {
      const bridge = await cluster.bridgeAddress("one/old", on);
      t.strictSame(await readOwnAddresses(cluster, "one/old", on), [onlyAddress(bridge)]);
      const own = await slotAddress(cluster, "one/new", on);
      t.strictSame(await readOwnAddresses(cluster, "one/new", on), [onlyAddress(own)]);
    }
  });

  await t.test("old and new containers reach each other", (t) =>
    checkPeersConnect(t, cluster, ["one/old", "one/new"]),
  );

  await t.test("projects stay isolated in both directions", async (t) => {
    await checkIsolated(t, cluster, { from: ["two/peer"], to: ["one/old", "one/new"] });
    await checkIsolated(t, cluster, { from: ["one/old", "one/new"], to: ["two/peer"] });
  });
});
