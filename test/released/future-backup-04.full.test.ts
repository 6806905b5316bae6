// Restores from a repository that release 0.4 wrote while its clock was ahead for a moment.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { skein } from "../../scripts/run.ts";
import { isInstalled } from "../../scripts/test-tools.ts";
import type { BackupView } from "../../src/api/contract/storage/volume-backups.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { testHostsUnavailable } from "../e2e/test-hosts.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { releases, requireRelease } from "./release.ts";
import { withSteppedClock } from "./stepped-clock.ts";

const skip = testHostsUnavailable() ?? (!isInstalled("restic") && "needs restic");
const timeout = 800_000;
t.setTimeout(timeout);

const from = "--from /run/shared/repository --secret-file secret";
const volumePath = "$(docker volume inspect --format '{{.Mountpoint}}' shop_data)";
const compose = `
name: shop
services:
  db:
    image: skein-test/web:1
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 0s}}
volumes: {data: {}}`;

t.test("a backup of 0.4 from the future hides no later one", { skip, timeout }, async (t) => {
  const directory = shortDirectory(t);
  const released = requireRelease(directory, releases["0.4"]);
  const { program, setOffset } = withSteppedClock(directory, released);
  const cluster = await DockerCluster.boot(t, [program, skein]);
  const { hosts, watch } = cluster;
  const backUp = (row: string, command = "backup --now") =>
    cluster.sh(1, `printf ${row} >${volumePath}/row; skein ${command}`);
  const readRow = (host: number) => cluster.sh(host, `cat ${volumePath}/row`);
  mkdirSync(join(cluster.directory, "repository"));
  writeFileSync(join(cluster.directory, "secret"), "correct-horse\n");
  writeFileSync(join(cluster.directory, "compose.yaml"), compose);
  // Each host founds a cluster of its own.
  for (const number of [1, 2]) await watch.startCluster({ members: [number] });

  await cluster.sh(1, "skein up; skein secret set backup secret");
  await backUp("first", "backup --to /run/shared/repository --secret backup --data");
  setOffset(365 * 86_400_000);
  await backUp("future");
  setOffset(0);
  await cluster.sh(1, "skein secret set later secret");
  await backUp("corrected");

  await t.test("a rebuild takes the state and the data that 0.4 saved last", async (t) => {
    const output = await cluster.sh(2, `skein restore ${from} 2>&1`);
    t.match(output, /dated in the future/, output);
    t.equal(await readRow(2), "corrected");
    t.match(await cluster.sh(2, "skein secret ls"), /later/);
  });

  await t.test("after the upgrade, new backups follow those of 0.4", async (t) => {
    await hosts.signalDaemon(1, "SIGTERM");
    await cluster.install(1, skein);
    hosts.startDaemon(1);
    await watch.untilReady([1]);
    await backUp("upgraded");
    const listing = await cluster.sh(1, "skein volume snapshots shop_data --json");
    const backups: readonly BackupView[] = JSON.parse(listing).backups;
    const lastAhead = backups.findLastIndex(({ isDatedAhead }) => isDatedAhead);
    t.has(backups[lastAhead + 1], { sequence: undefined }, "the corrected one follows the future");
    t.type(backups.at(-1)?.sequence, "number");
    const table = await cluster.sh(1, "skein volume snapshots shop_data 2>&1");
    t.match(table, /dated in the future/, table);
    await backUp("mistake", "volume restore shop_data --from backup --replace");
    t.equal(await readRow(1), "upgraded");
  });
});
