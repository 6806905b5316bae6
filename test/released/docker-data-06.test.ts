// Opens what two Docker nodes of release 0.6 stored.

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
  checkAbortedRestore,
  checkAdmittedUser,
  checkContinuedRestore,
  checkHeldClient,
  checkPrivatePorts,
  checkReleases,
  checkRestoredAccess,
  checkRestorePoint,
  checkRevokedUser,
  checkTrustRule,
} from "./recorded-checks-06.ts";
import {
  bootWithArchive,
  inCiTier,
  inFullTier,
  readBackupFormat,
  startRecordedNodes,
} from "./recorded-cluster.ts";
import { releases } from "./release.ts";

const { commit } = releases["0.6"];

t.test("the data of 0.6 loads completely", inCiTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  postponeLogExpiry(cluster);
  await startRecordedNodes(cluster);

  await t.test("the revoked user is not admitted", async (t) => {
    // Not even a requested sync of the same commit lets him in.
    await Promise.all(["site", "wiki"].map((name) => cluster.sh(1, `skein source sync ${name}`)));
    await checkRevokedUser(t, cluster);
  });

  await t.test("the ports of a deleted route stay private", (t) => checkPrivatePorts(t, cluster));

  await t.test("the unfinished restore holds its client", (t) => checkHeldClient(t, cluster));

  await testRecordedNodes05(t, cluster, inCiTier);

  await t.test("that new commit has admitted the user", () => checkAdmittedUser(cluster));

  await t.test("the trust rule admits only its jobs", (t) => checkTrustRule(t, cluster));

  await t.test("a project returns to its last good release", (t) => checkReleases(t, cluster));

  await t.test("the restore point undoes a failed update", (t) => checkRestorePoint(t, cluster));

  await t.test("the unfinished restore is continued", (t) => checkContinuedRestore(t, cluster));
});

t.test("an unfinished restore of 0.6 is undone", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  await startRecordedNodes(cluster);
  await checkAbortedRestore(t, cluster);
});

t.test("a prefix token of 0.6 deploys only to its namespaces", inFullTier, async (t) => {
  await checkTokenAccess(t, await bootWithArchive(t, commit));
});

t.test("a disk that is older than 0.6 has recorded stands back", inFullTier, async (t) => {
  await checkStaleDisk(t, await bootWithArchive(t, commit));
});

t.test("a cluster is rebuilt from the repositories of 0.6", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  // The later backups have the image of the failed update.
  await checkRebuild(t, cluster, "--at $(cat before/time-before-update)");
  await checkRestoredAccess(t, cluster);
});

t.test("a backup file of 0.6 is restored into a new cluster", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  t.equal(readBackupFormat(cluster), 7);
  await checkBackupFile(t, cluster);
  await checkRestoredAccess(t, cluster);
});
