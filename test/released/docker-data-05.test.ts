// Opens what two Docker nodes of release 0.5 stored.

import t from "tap";
import { postponeLogExpiry } from "./recorded-checks-04.ts";
import {
  checkBackupFile,
  checkRebuild,
  checkStaleDisk,
  checkTokenAccess,
  testRecordedNodes05,
} from "./recorded-checks-05.ts";
import {
  bootWithArchive,
  inCiTier,
  inFullTier,
  readBackupFormat,
  startRecordedNodes,
} from "./recorded-cluster.ts";
import { releases } from "./release.ts";

const { commit } = releases["0.5"];

t.test("the data of 0.5 loads completely", inCiTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  postponeLogExpiry(cluster);
  await startRecordedNodes(cluster);
  await testRecordedNodes05(t, cluster, inFullTier);
});

t.test("a prefix token of 0.5 deploys only to its namespaces", inFullTier, async (t) => {
  await checkTokenAccess(t, await bootWithArchive(t, commit));
});

t.test("a disk that is older than 0.5 has recorded stands back", inFullTier, async (t) => {
  await checkStaleDisk(t, await bootWithArchive(t, commit));
});

t.test("a cluster is rebuilt from the repositories of 0.5", inFullTier, async (t) => {
  await checkRebuild(t, await bootWithArchive(t, commit));
});

t.test("a backup file of 0.5 is restored into a new cluster", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  t.equal(readBackupFormat(cluster), 6);
  await checkBackupFile(t, cluster);
});
