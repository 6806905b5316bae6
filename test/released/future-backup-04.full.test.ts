// Restores from a repository that release 0.4 wrote while its clock was ahead for a moment.

import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { skein } from "../../scripts/run.ts";
import { isInstalled } from "../../scripts/test-tools.ts";
import type { BackupView } from "../../src/api/contract/storage/volume-backups.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { testHostsUnavailable } from "../e2e/test-hosts.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { checkOutRelease, releases } from "./release.ts";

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

/** Returns a program that runs `release` with a wall clock of its own, and a function to set it. */
function withSteppedClock(directory: string, release: string) {
  const [offset, preload, program] = ["offset", "clock.cjs", "skein"].map((name) =>
    join(directory, name),
  ) as [string, string, string];
  const setDaysAhead = (days: number) => {
    writeFileSync(`${offset}.new`, String(days * 86_400_000));
    renameSync(`${offset}.new`, offset);
  };
  setDaysAhead(0);
  const readOffset = `Number(require("node:fs").readFileSync(${JSON.stringify(offset)}, "utf8"))`;
  writeFileSync(preload, `const { now } = Date; Date.now = () => now() + ${readOffset};`);
  const script = `#!/bin/sh\nNODE_OPTIONS=--require=${preload} exec ${release} "$@"\n`;
  writeFileSync(program, script, { mode: 0o755 });
  return { program, setDaysAhead };
}

t.test("a backup of 0.4 from the future hides no later one", { skip, timeout }, async (t) => {
  const directory = shortDirectory(t);
  const released = checkOutRelease(directory, releases["0.4"].commit);
  if (released === undefined) {
    t.pass("skipped", { skip: "needs the git history: the clone is shallow" });
    return;
  }
  const { program, setDaysAhead } = withSteppedClock(directory, released);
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
  setDaysAhead(365);
  await backUp("future");
  setDaysAhead(0);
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

  await t.test("0.4 still reads the repository", async (t) => {
    t.match(await cluster.sh(1, `${released} restore ${from} --list`), /shop_data/);
  });
});
