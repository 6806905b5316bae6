import { symlinkSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { shortDirectory } from "../e2e/directory.ts";
import { clusterUnavailable, ProbeCluster } from "../e2e/discovery/cluster.ts";
import { probeService } from "../e2e/discovery/probe.ts";
import { notLong } from "../tier.ts";
import { releases, requireRelease } from "./release.ts";
import { upgradeStopped } from "./upgrade-stopped.ts";

const skip = notLong ?? clusterUnavailable() ?? false;

t.test(
  "containers of 0.1 get service discovery after a stopped upgrade",
  { skip, timeout: 600_000 },
  async (t) => {
    const directory = shortDirectory(t);
    const released = requireRelease(directory, releases["0.1"]);
    const skein = join(directory, "skein");
    symlinkSync(released, skein);
    const cluster = await ProbeCluster.start(t, { skein });
    const old = { db: probeService("serve db 5432", [2]), web: probeService("serve web 80", [1]) };
    await cluster.up("shop", { services: old });
    const starts = () =>
      Promise.all(
        Object.keys(old).map(async (name) => {
          const { host, container } = await cluster.task(`shop/${name}`);
          return await cluster.run(
            host,
            "docker",
            "inspect",
            "-f",
            "{{.State.StartedAt}}",
            container,
          );
        }),
      );
    const before = await starts();

    await upgradeStopped(cluster, skein);
    await cluster.watch.until("services have addresses", 30_000, async () =>
      (await cluster.skein("ls")).includes("198.18."),
    );
    const services = { ...old, client: probeService("serve client 7000", [1]) };
    const output = await cluster.up("shop", { services });

    await t.test("old containers keep running, and new ones reach them by name", async (t) => {
      const client = await cluster.inside("shop/client");
      t.has(await client.connect("web:80"), { by: "web" });
      t.has(await client.connect("db:5432"), { by: "db" });
      t.strictSame(await starts(), before);
    });

    await t.test(
      "old containers resolve names once restarted, and up says so until then",
      async (t) => {
        t.match(output, /skein restart/);
        await cluster.skein("restart", "-n", "shop", "web", "db");
        t.has(await (await cluster.inside("shop/web")).connect("db:5432"), { by: "db" });
        t.notMatch(await cluster.up("shop", { services }), /skein restart/);
      },
    );
  },
);
