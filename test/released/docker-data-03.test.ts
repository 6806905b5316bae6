// Opens what two Docker nodes of release 0.3 stored.

import t from "tap";
import {
  checkClaim,
  checkEmptyCommit,
  checkPool,
  checkPoolRestores,
  checkSettings,
  checkStandby,
  restoreBackupFile,
} from "./recorded-checks.ts";
import {
  bootWithArchive,
  fromClusterBackups,
  inCiTier,
  inFullTier,
  startRecordedNodes,
} from "./recorded-cluster.ts";
import { releases } from "./release.ts";

const { commit } = releases["0.3"];

t.test("the data of 0.3 loads completely", inCiTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  await startRecordedNodes(cluster);

  await t.test("tasks read their pool, claim, secrets and configs", async (t) => {
    await checkPool(t, cluster, "live");
    await checkClaim(t, cluster);
    await checkSettings(t, cluster);
  });

  await t.test("the sources sync a new commit without replacing anything", (t) =>
    checkEmptyCommit(t, cluster),
  );

  await t.test("the standby takes over with the latest data", inFullTier, (t) =>
    checkStandby(t, cluster),
  );

  await t.test("the snapshot and the volume's backup are restored", inFullTier, (t) =>
    checkPoolRestores(t, cluster),
  );
});

t.test("a cluster is rebuilt from the repositories of 0.3", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  await cluster.form();
  await t.rejects(
    cluster.sh(1, `skein restore ${fromClusterBackups}`),
    /except for notes_data-notes-0-\w+\./,
    "only the claim has no backup",
  );
  await checkPool(t, cluster, "in the backup");
  await checkSettings(t, cluster);
});

t.test("one namespace is restored from the repositories of 0.3", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  await cluster.form();
  await cluster.sh(1, `skein restore ${fromClusterBackups} -n ledger`);
  await checkPool(t, cluster, "in the backup");
  t.notMatch(
    await cluster.sh(1, "skein ls; skein secret ls; skein notify ls"),
    /wiki|cluster-backup|pager/,
  );
  t.notMatch(await cluster.sh(1, "skein backup --status"), /paused/);
});

t.test("a backup file of 0.3 is restored into a new cluster", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  await restoreBackupFile(cluster);
  await checkSettings(t, cluster);
});
