import { readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { root } from "../../scripts/run.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { clusterUnavailable, ProbeCluster } from "../e2e/discovery/cluster.ts";
import { probeService } from "../e2e/discovery/probe.ts";
import { notFull } from "../tier.ts";
import { checkOutRelease, type Release, releases } from "./release.ts";

const skip = clusterUnavailable() ?? false;

async function testDiscovery(t: Test, release: Release): Promise<void> {
  const directory = shortDirectory(t);
  const released = checkOutRelease(directory, release.commit);
  if (released === undefined) {
    t.pass("skipped", { skip: "needs the git history: the clone is shallow" });
    return;
  }
  const skein = join(directory, "skein");
  symlinkSync(released, skein);
  const cluster = await ProbeCluster.start(t, { skein });
  const { hosts } = cluster;
  const services = {
    old: probeService("serve old 80", [1]),
    new: probeService("serve new 80", [2]),
  };
  await cluster.up("shop", { services });

  rmSync(skein);
  symlinkSync(process.env["SKEIN_BUNDLED"] ?? join(root, "bin", "skein"), skein);
  await hosts.signalDaemon(2, "SIGTERM");
  // Without a handover, no link of the old proxy is left to carry the traffic.
  await cluster.signalProxy(2, "KILL");
  hosts.startDaemon(2);
  await cluster.untilHealthy();
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const versionOn = async (node: number) =>
    JSON.parse((await hosts.skein(node, "status", "--json")).stdout).version;
  t.strictSame([await versionOn(1), await versionOn(2)], [release.version, version]);

  for (const [from, to] of [
    ["old", "new"],
    ["new", "old"],
  ]) {
    const client = await cluster.inside(`shop/${from}`);
    await cluster.untilReachable(client, `${to}:80`);
    t.has(await client.connect(`${to}:80`), { by: to }, `TCP from ${from} to ${to}`);
    t.has(await client.connect(`${to}:80`, "udp"), { by: to }, `UDP from ${from} to ${to}`);
  }
}

t.test("services on a 0.2 node and an upgraded node reach each other", { skip }, (t) =>
  testDiscovery(t, releases["0.2"]),
);

t.test(
  "services on a 0.4 node and an upgraded node reach each other",
  { skip: notFull ?? skip },
  (t) => testDiscovery(t, releases["0.4"]),
);
