import { rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";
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
import { checkOutRelease, releases } from "./release.ts";

const skip = clusterUnavailable() ?? false;

t.test("own addresses beside 0.4 nodes and containers", { skip, timeout: 600_000 }, async (t) => {
  const directory = shortDirectory(t);
  const released = checkOutRelease(directory, releases["0.4"].commit);
  if (released === undefined) throw new Error("Git has no release 0.4: the clone is shallow.");
  // Each host runs the program that is linked under its name.
  const skein = join(directory, "skein");
  writeFileSync(skein, `#!/bin/sh\nexec "${directory}/$(hostname)" "$@"\n`, { mode: 0o755 });
  for (const number of numbers) symlinkSync(released, join(directory, `m${number}`));
  const cluster = await ProbeCluster.start(t, { skein, withoutNft: [2] });
  const old = peerService();
  await cluster.up("one", { services: { old } });
  const containers = async () => (await cluster.tasks("one/old")).map((task) => task.containerId);
  const before = await containers();

  const upgraded = [1, 2];
  for (const number of upgraded) {
    rmSync(join(directory, `m${number}`));
    symlinkSync(join(root, "bin", "skein"), join(directory, `m${number}`));
    await cluster.hosts.signalDaemon(number, "SIGINT"); // This stops the proxy too.
    cluster.hosts.startDaemon(number);
    await cluster.untilHealthy();
  }
  await cluster.up("one", { services: { old, new: peerService({}, upgraded) } });
  await cluster.up("two", { services: { peer: peerService() } });

  await t.test("old containers keep running, and new ones get their slot's address", async (t) => {
    t.strictSame(await containers(), before);
    for (const on of upgraded) {
      const bridge = await cluster.bridgeAddress("one/old", on);
      t.strictSame(await readOwnAddresses(cluster, "one/old", on), [onlyAddress(bridge)]);
      const own = await slotAddress(cluster, "one/new", on);
      t.strictSame(await readOwnAddresses(cluster, "one/new", on), [onlyAddress(own)]);
    }
  });

  await t.test("old and new containers reach each other, also on the 0.4 node", (t) =>
    checkPeersConnect(t, cluster, ["one/old", "one/new"]),
  );

  await t.test("projects stay isolated in both directions", async (t) => {
    await checkIsolated(t, cluster, { from: ["two/peer"], to: ["one/old", "one/new"] });
    await checkIsolated(t, cluster, { from: ["one/old", "one/new"], to: ["two/peer"] });
  });
});
