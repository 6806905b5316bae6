import { readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { clusterUnavailable, ProbeCluster } from "../e2e/discovery/cluster.ts";
import { probeService } from "../e2e/discovery/probe.ts";
import { previousRelease, requireRelease } from "./release.ts";

const skip = clusterUnavailable() ?? false;

t.test("services on an old node and an upgraded node reach each other", { skip }, async (t) => {
  const directory = shortDirectory(t);
  const released = requireRelease(directory, previousRelease);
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
  t.strictSame([await versionOn(1), await versionOn(2)], [previousRelease.version, version]);

  for (const [from, to] of [
    ["old", "new"],
    ["new", "old"],
  ]) {
    const client = await cluster.inside(`shop/${from}`);
    await cluster.untilReachable(client, `${to}:80`);
    t.has(await client.connect(`${to}:80`), { by: to }, `TCP from ${from} to ${to}`);
    t.has(await client.connect(`${to}:80`, "udp"), { by: to }, `UDP from ${from} to ${to}`);
  }
});
