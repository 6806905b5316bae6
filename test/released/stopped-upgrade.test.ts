// A cluster of 0.5 stops all its daemons, and starts this checkout's.

import { existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../scripts/demo/cluster.ts";
import { skein } from "../../scripts/run.ts";
import type { RecoveryView } from "../../src/api/contract/index.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { clusterDirectory, startCluster, untilReady } from "../e2e/process-cluster.ts";
import { testHostsUnavailable } from "../e2e/test-hosts.ts";
import { until } from "../until.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { releases, requireRelease } from "./release.ts";
import { startWaiting } from "./start-waiting.ts";

const timeout = 600_000;

const project = {
  name: "shop",
  services: {
    web: { image: "skein-test/web:1", ports: ["8080:80"], deploy: { mode: "global" } },
    db: {
      image: "skein-test/web:2",
      volumes: ["data:/data"],
      deploy: { placement: { constraints: ["node.hostname == m2"] } },
    },
  },
  volumes: { data: {} },
};

const onDocker = { skip: testHostsUnavailable() ?? false, timeout };

await t.test("a cluster of 0.5 with a dead node keeps its containers", onDocker, async (t) => {
  const released = requireRelease(shortDirectory(t), releases["0.5"]);
  const cluster = await DockerCluster.boot(t, [released, released, released]);
  const { hosts, watch } = cluster;
  await cluster.form();
  writeFileSync(join(cluster.directory, "compose.yaml"), JSON.stringify(project));
  await cluster.sh(1, "skein up; skein exec db sh -c 'echo row >/data/row'");
  const listStarts = (number: number) =>
    cluster.sh(
      number,
      "docker inspect -f '{{.Id}} {{.State.StartedAt}}' $(docker ps -qf label=skein.task | sort)",
    );
  const before = [await listStarts(1), await listStarts(2)];

  await hosts.kill(3);
  t.match(await hosts.execAsync(1, [skein, "upgrade", "./skein.tgz", "--yes"]), {
    status: 7,
    stderr: /Cannot upgrade m.*Nothing was changed\.\nEither .* 0\.6 first.* Or stop the daemon/,
  });
  t.notOk(existsSync(join(hosts.dataPath(1), "versions")), "the rolling upgrade has not begun");

  await Promise.all([1, 2].map((number) => hosts.signalDaemon(number, "SIGTERM")));
  for (const number of [1, 2]) {
    await cluster.install(number, skein);
    hosts.startDaemon(number);
  }
  const targets = [1, 2].map((number) => ({ host: hosts.address(number), port: 8080 }));
  await cluster.until("both nodes serve the published port", async () => {
    if ((await watch.nodes(1)).length === 0 || (await watch.nodes(2)).length === 0) return false;
    return (await hosts.request(targets, 4)).every(({ status }) => status === 200);
  });
  t.equal(await cluster.sh(1, "skein exec db cat /data/row"), "row");
  await cluster.sh(2, "skein exec db wget -qO- http://web/");
  await cluster.sh(1, "skein token create --role viewer --name shops --namespace-prefix shop-");
  t.strictSame([await listStarts(1), await listStarts(2)], before, "while m3 is dead");

  await hosts.start(3);
  await cluster.prepare(3, skein);
  hosts.startDaemon(3);
  await cluster.untilReady();
  await cluster.untilVersionRaised();
  await cluster.sh(1, "skein up");
  t.strictSame([await listStarts(1), await listStarts(2)], before, "after its return and a deploy");
});

await t.test(
  "an older daemon delays the raise, and stops if it returns after it",
  { timeout },
  async (t) => {
    const directory = clusterDirectory(t);
    const released = requireRelease(directory, releases["0.5"]);
    const programOf = (name: string) => join(directory, `skein-${name}`);
    const create = (number: number) => {
      const [name, address] = [`n${number}`, `127.0.158.${number}`];
      symlinkSync(released, programOf(name));
      return new DemoNode({
        name,
        address,
        directory,
        runtime: "process",
        program: [programOf(name)],
      });
    };
    const replace = async (node: DemoNode) => {
      await node.stop("SIGTERM");
      rmSync(programOf(node.name));
      symlinkSync(skein, programOf(node.name));
    };
    // Of two nodes only the first votes, so it needs no other to commit.
    const [voter, follower] = [create(1), create(2)];
    await startCluster([voter, follower]);
    await replace(voter);
    const { started } = await startWaiting(voter, /Stop the older daemon on n2/);
    // The older daemon would have stopped at a raise before this entry.
    await until("the older daemon follows the new leader", async () => {
      return (await follower.skein("node", "label", "n2", "disk=ssd")).status === 0;
    });
    t.match(await voter.skein("logs", "shop/web"), { status: 7, stderr: /waits to upgrade it/ });
    const { nodes } = await voter.json<RecoveryView>("recover");
    t.strictSame(
      nodes.filter(({ position }) => position === null),
      [],
      "a recovery would not take the older daemon for lost",
    );

    await follower.stop("SIGTERM");
    await started;
    // The follower may answer before the entry reaches it.
    await Promise.allSettled([follower.start(undefined)]);
    await follower.ended();
    t.match(
      readFileSync(`${follower.dataDirectory}.log`, "utf8"),
      /cluster version 10.*Upgrade it/,
    );

    await replace(follower);
    await follower.start(undefined);
    await untilReady([voter, follower]);
    t.match(await voter.json("node", "inspect", "n2"), { labels: { disk: "ssd" } });
  },
);
