// A database that fills 60 % of its disk is backed up without a key, and restored.

import { statfsSync } from "node:fs";
import t from "tap";
import { databasesUnavailable } from "../../../../scripts/databases.ts";
import { isInstalled } from "../../../../scripts/test-tools.ts";
import { notLong } from "../../../tier.ts";
import { testHostsUnavailable } from "../../test-hosts.ts";
import { DatabaseHost } from "./database-host.ts";
import { postgres } from "./databases.ts";
import { RunningDatabase } from "./running-database.ts";

const skip =
  notLong ??
  testHostsUnavailable() ??
  databasesUnavailable() ??
  (!isInstalled("restic") && "needs restic");
const timeout = 3_000_000;
t.setTimeout(timeout);

const psql = (query: string) => `psql -U shop -Atc "${query}"`;

t.test("neither a copy nor a dump fits beside the database", { skip, timeout }, async (t) => {
  const host = await DatabaseHost.boot(t, [postgres.image], { diskSize: "3G" });
  await host.startDaemon();
  await host.turnOnBackups();
  const running = await RunningDatabase.deploy(host, postgres);
  // Its log would take another gigabyte, which only a larger disk has to spare.
  await running.exec(
    psql(
      "create unlogged table files as select i, repeat(md5(i::text), 60) from generate_series(1, 900000) i",
    ),
  );
  const readDisk = () => statfsSync(host.hosts.dataPath(1));
  const { blocks, bsize } = readDisk();
  const used = Number.parseInt(
    await host.run("du", "-sk", await running.pathOf(running.volume)),
    10,
  );
  t.ok(1024 * used > 0.6 * blocks * bsize, `it takes ${used} KiB of ${(blocks * bsize) / 1024}`);

  let leastFree = Infinity;
  const watching = setInterval(() => {
    leastFree = Math.min(leastFree, readDisk().bavail * bsize);
  }, 50);
  t.teardown(() => clearInterval(watching));
  const backup = await running.backUp();
  t.ok(backup.command?.snapshot, "the dump has gone straight to the repository");
  await running.exec(psql("delete from files where i <= 1000"));

  const restore = ["volume", "restore", `${postgres.name}/`, "--snapshot", backup.id, "--yes"];
  await t.rejects(host.skein(...restore), /Or add --delete-first/);
  t.comment(await host.skein(...restore, "--delete-first"));
  t.equal(await running.findFault(backup.rows), undefined);
  await t.resolves(running.exec(`test $(${psql("select count(*) from files")}) = 900000`));
  await running.untilWriting();
  clearInterval(watching);
  t.ok(leastFree > 256 * 2 ** 20, `${leastFree} bytes were always free`);
});
