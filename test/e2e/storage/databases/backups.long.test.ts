// Backs up and restores real databases under write load, from Compose files without a key of Skein's.
// SKEIN_DATABASES=mysql,sqlite,0.5,kills selects cases, and SKEIN_ROUNDS=N sets the number of backups.

import { existsSync } from "node:fs";
import t, { type Test } from "tap";
import { databasesUnavailable } from "../../../../scripts/databases.ts";
import { isInstalled } from "../../../../scripts/test-tools.ts";
import { releases, requireRelease } from "../../../released/release.ts";
import { notLong } from "../../../tier.ts";
import { until } from "../../../until.ts";
import { dependentSteps } from "../../steps.ts";
import { testHostsUnavailable } from "../../test-hosts.ts";
import { DatabaseHost } from "./database-host.ts";
import { databases, postgres } from "./databases.ts";
import { type Rows, RunningDatabase } from "./running-database.ts";

const unavailable =
  notLong ??
  testHostsUnavailable() ??
  databasesUnavailable() ??
  (!isInstalled("restic") && "needs restic");
const rounds = Number(process.env["SKEIN_ROUNDS"] ?? 20);
const selected = process.env["SKEIN_DATABASES"]?.split(",");
const timeout = 5_400_000;
t.setTimeout(4 * timeout);

function optionsFor(name: string) {
  return { timeout, skip: unavailable || (selected?.includes(name) === false && "not selected") };
}

async function expectServing(t: Test, db: RunningDatabase, rows: Rows) {
  t.equal(await db.findFault(rows), undefined, `${db.volume} is intact, with ${rows.last} rows`);
  await db.untilWriting();
}

async function preventPauses(host: DatabaseHost) {
  await host.hosts.signalDaemon(1, "SIGTERM");
  host.canPause = false;
  await host.startDaemon();
}

const chosen = databases.filter(({ name }) => selected?.includes(name) ?? true);

t.test("databases are safe without a key", optionsFor(chosen[0]?.name ?? ""), async (t) => {
  const host = await DatabaseHost.boot(
    t,
    chosen.map(({ image }) => image),
  );
  await host.startDaemon();
  const all = await Promise.all(chosen.map((database) => RunningDatabase.deploy(host, database)));
  await host.turnOnBackups();
  /** One database's failure does not end the steps of the others. */
  const stepOfEach = (name: string, run: (t: Test, db: RunningDatabase) => Promise<void>) =>
    t.test(name, { timeout }, async (t) => {
      await Promise.all(all.map((db) => run(t, db).catch((error) => t.error(error, db.volume))));
    });
  async function damageAndRestore(t: Test, db: RunningDatabase, rows: Rows) {
    await db.damage();
    await host.skein(...db.restore);
    await expectServing(t, db, rows);
  }

  await stepOfEach(`each of ${rounds} backups restores with all earlier rows`, async (t, db) => {
    for (let round = 1; round <= rounds; round += 1) {
      const backup = await db.backUp();
      const fault = backup.method === "paused" ? await db.findFaultInBackup(backup) : "not paused";
      t.equal(fault, undefined, `backup ${round} of ${db.volume}, with ${backup.rows.last} rows`);
    }
    await db.untilWriting();
  });
  t.comment(`pauses in ms: ${host.hosts.daemonLog(1).match(/(?<=pauseMs\W+)\d+/g)}`);

  await stepOfEach("the same check finds a copy that was read while in use", async (t, db) => {
    let fault: string | undefined;
    // Such a copy is sometimes whole by chance, as one of MariaDB has been.
    for (let attempt = 0; attempt < 5 && fault === undefined; attempt += 1) {
      const rows = await db.readRows();
      await db.copyLive(`live-${db.volume}`);
      fault = await db.findFaultInCopy(`live-${db.volume}`, rows);
    }
    t.match(fault, db.database.torn, db.volume);
  });

  await stepOfEach("one command brings a damaged database back", async (t, db) => {
    await damageAndRestore(t, db, (await db.backUp()).rows);
  });

  await preventPauses(host);
  await stepOfEach(
    "without a pause it is dumped, and that command loads the dump",
    async (t, db) => {
      if (db.database.type === "mongodb") {
        await t.rejects(db.backUp(), /written to during the dump/, "a single server is not");
        return;
      }
      const { method, command, rows } = await db.backUp();
      t.strictSame([method, command?.dump], ["live", `${db.database.path}/skein-backup.dump`]);
      await damageAndRestore(t, db, rows);
    },
  );
});

t.test("PostgreSQL is restored from a dump that 0.5 has made", optionsFor("0.5"), async (t) => {
  const host = await DatabaseHost.boot(t, [postgres.image]);
  const stopRelease = await host.startRelease(requireRelease(host.directory, releases["0.5"]));
  const dump = `${postgres.path}/dump.sql`;
  const before = `rm -f ${dump}\npg_dumpall -U "$\${POSTGRES_USER:-postgres}" --clean --if-exists -f ${dump}`;
  const db = await RunningDatabase.deploy(host, postgres, { "x-backup": { before, dump } });
  await host.turnOnBackups("--data");
  const { id, rows } = await db.backUp();
  await stopRelease();
  await host.startDaemon();
  // Below the new cluster version, a restore brings back only the files.
  await until("the upgrade", () => host.hosts.daemonLog(1).includes("all nodes are upgraded"));
  await db.damage();
  const { status, stderr } = await host.hosts.skein(1, ...db.restore, "--snapshot", id);
  t.equal(status, 0, "it is restored", { stderr });
  t.match(stderr, /loading the dump/);
  await expectServing(t, db, rows);
});

t.test("a kill at any step loses nothing and leaves no pause", optionsFor("kills"), async (t) => {
  const host = await DatabaseHost.boot(t, [postgres.image]);
  await host.startDaemon();
  const db = await RunningDatabase.deploy(host, postgres);
  const { volume } = db;
  await host.turnOnBackups();
  const step = dependentSteps(t, { timeout });
  const victims = ["CLI", "daemon"] as const;
  const printed = (text: string) => (output: string) => output.includes(text);

  async function killBackups(moments: Record<string, (output: string) => boolean>) {
    const isPaused = host.watchFreezers();
    for (const [moment, isDue] of Object.entries(moments)) {
      for (const victim of victims) {
        await step(`the ${victim} is killed while a backup is ${moment}`, async (t) => {
          const rows = await db.readRows();
          // A pause may be too short to be seen.
          await until("it is killed", () =>
            host.interrupt(["volume", "backup", volume], victim, isDue),
          );
          await until("nothing is paused", () => !isPaused(), { timeoutMs: 2_000 });
          await expectServing(t, db, rows);
          if (victim === "daemon") await host.startDaemon();
        });
      }
    }
  }

  async function killRestores(
    moments: readonly string[],
    { id, rows }: { id: string; rows: Rows },
  ) {
    const args = [...db.restore, "--snapshot", id];
    const kill = async (t: Test, moment: string, victim: (typeof victims)[number]) => {
      t.ok(await host.interrupt(args, victim, printed(moment)), "it is killed");
      if (victim === "daemon") await host.startDaemon();
    };
    for (const moment of moments) {
      for (const victim of victims) {
        await step(`the ${victim} is killed when a restore prints "${moment}"`, async (t) => {
          await db.exec("psql -U shop -c 'update commits set token = 0 where id < 5'");
          await kill(t, moment, victim);
          await host.skein(...args);
          await expectServing(t, db, rows);
        });
      }
    }
    await step("an interrupted restore is undone with all later rows", async (t) => {
      const present = await db.readRows();
      await kill(t, moments.at(-1) ?? "", "daemon");
      await host.skein("volume", "restore", volume, "--abort");
      // That command does not wait for the services to start.
      await db.untilWriting();
      await expectServing(t, db, present);
    });
  }

  await killBackups({
    copying: printed("staging"),
    pausing: host.watchFreezers(),
    uploading: printed("uploading"),
  });
  const paused = await db.backUp();
  t.equal(await db.findFaultInBackup(paused), undefined, "the next backup is intact");
  await killRestores(["downloading", "stopping", "replacing", "db: "], paused);

  await preventPauses(host);
  await killBackups({ dumping: printed("dumping"), "uploading a dump": printed("uploading") });
  const dumped = await db.backUp();
  const dump = `${await db.pathOf(volume)}/skein-backup.dump`;
  t.equal(existsSync(host.hosts.pathOf(1, dump)), false, "no dump is left in the volume");
  await killRestores(["replacing", "loading the dump"], dumped);
});
