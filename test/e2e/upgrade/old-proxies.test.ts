import { join } from "node:path";
import t from "tap";
import type { StatusView } from "../../../src/api/contract/index.ts";
import { shortDirectory } from "../directory.ts";
import { clusterUnavailable, ProbeCluster } from "../discovery/cluster.ts";
import { failures, probeService } from "../discovery/probe.ts";
import { build, install, pack } from "./packages.ts";

const options = { skip: clusterUnavailable() ?? false, timeout: 900_000 };
t.setTimeout(options.timeout);

t.test("service connections outlive an upgrade and its rollback", options, async (t) => {
  const directory = shortDirectory(t);
  const built = await build(join(directory, "new"));
  install(built, join(directory, "installed"));
  const program = join(directory, "installed", "bin", "skein");
  const cluster = await ProbeCluster.start(t, { skein: program });
  const upgrade = (...args: readonly string[]) =>
    cluster.run(1, "env", `HOME=${directory}`, program, "upgrade", "--watch=2s", ...args);
  const skein = (...args: readonly string[]) => cluster.skein(...args);
  const listOldProxies = async () =>
    (await cluster.hosts.skeinJson<StatusView>(1, "status")).oldProxies ?? [];
  await cluster.up("shop", {
    services: { db: probeService("serve db 5432", [2]), web: probeService("serve web 80", [1]) },
  });
  const web = await cluster.inside("shop/web");
  using held = web.hold("db:5432", "tcp");
  t.has(await held.send("before"), { by: "db" });

  const tarball = pack(built, "9.0.0");
  const calls = await web.connectDuring("db:5432", () => upgrade(tarball));
  t.strictSame(failures(calls), [], `none of ${calls.length} new connections fails`);
  await upgrade("--rollback");
  await cluster.watch.until("only the proxies at its two ends remain", 120_000, async () => {
    const remaining = (await listOldProxies()).map(({ node, connections }) => [node, connections]);
    return remaining.join(" ") === "m1,1 m2,1";
  });
  t.has(await held.send("after"), { by: "db" }, "the connection is still open");
  t.match(await skein("status"), /^old proxy +m2: replaced \S+ ago, 1 connection$/m);

  t.match(
    await skein("node", "close-old-proxies", "m2", "--dry-run"),
    /1 connection \(shop\/db, shop\/web\)/,
  );
  t.has(await held.send("dry run"), { by: "db" });
  t.match(await skein("node", "close-old-proxies", "m2"), /^Closed:/);
  await cluster.watch.until("the proxy at the other end exits too", 60_000, async () => {
    return (await listOldProxies()).length === 0;
  });
  t.has(await web.connect("db:5432"), { by: "db" }, "new connections work");
});
