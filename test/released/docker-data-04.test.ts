// Opens what two Docker nodes of release 0.4 stored.

import t from "tap";
import { restoreBackupFile } from "./recorded-checks.ts";
import {
  checkRestoredCluster,
  checkRestoredData,
  postponeLogExpiry,
  testRecordedNodes,
} from "./recorded-checks-04.ts";
import {
  bootWithArchive,
  fromClusterBackups,
  inCiTier,
  inFullTier,
  readBackupFormat,
  startRecordedNodes,
} from "./recorded-cluster.ts";
import { releases } from "./release.ts";

const { commit } = releases["0.4"];

t.test("the data of 0.4 loads completely", inCiTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  postponeLogExpiry(cluster);
  await startRecordedNodes(cluster);
  await testRecordedNodes(t, cluster, inFullTier);
});

t.test("a cluster is rebuilt from the repositories of 0.4", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  await cluster.form();
  await cluster.sh(1, `skein restore ${fromClusterBackups}`);
  await checkRestoredData(t, cluster);
  await checkRestoredCluster(t, cluster);
});

t.test("a backup file of 0.4 is restored into a new cluster", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  t.equal(readBackupFormat(cluster), 5);
  await restoreBackupFile(cluster);
  await checkRestoredCluster(t, cluster);
});
