// Opens what two Docker nodes of release 0.4 stored.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { deliveryToolsPath, findDeliveryTool } from "../../scripts/delivery-tools.ts";
import { isInstalled } from "../../scripts/test-tools.ts";
import { notFull } from "../tier.ts";
import type { DockerCluster } from "./docker-cluster.ts";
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
  checkAddressHolder,
  checkAddressSetting,
  checkHelmRelease,
  checkHelmUpgrade,
  checkRestrictedRoutes,
  checkRotatedKey,
  checkSavedLogs,
  postponeLogExpiry,
  showAddress,
} from "./recorded-checks-04.ts";
import {
  bootWithArchive,
  fromClusterBackups,
  inCiTier,
  inFullTier,
  readFiles,
  startRecordedNodes,
  untilRunning,
} from "./recorded-cluster.ts";
import { releases } from "./release.ts";

const { commit } = releases["0.4"];

const hasHelm = findDeliveryTool("helm") !== undefined && isInstalled("bwrap");
const withHelm = { skip: notFull ?? (!hasHelm && "needs helm and bwrap") };
const withKeepalived = { skip: notFull ?? (!isInstalled("keepalived") && "needs keepalived") };
if (!withHelm.skip) process.env["PATH"] = deliveryToolsPath;

/** What both kinds of cluster backup restore, besides the settings that 0.3 had too. */
async function checkRestoredCluster(t: Test, cluster: DockerCluster): Promise<void> {
  await checkSettings(t, cluster);
  await checkRestrictedRoutes(t, cluster);
  await checkHelmRelease(t, cluster);
  t.has(await showAddress(cluster), { isSuspended: true, holders: [] });
  t.match(await cluster.sh(1, "skein owner ls"), /port +9100/, "the port is still reserved");
}

t.test("the data of 0.4 loads completely", inCiTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  postponeLogExpiry(cluster);
  await startRecordedNodes(cluster);

  await t.test("the cluster key is the rotated one", (t) => checkRotatedKey(t, cluster));

  await t.test("tasks read their pool, claim, configs and resealed secrets", async (t) => {
    await checkPool(t, cluster, "live");
    await checkClaim(t, cluster);
    await checkSettings(t, cluster);
  });

  await t.test("restricted routes admit only their clients", (t) =>
    checkRestrictedRoutes(t, cluster),
  );

  await t.test("the log of a removed container is read", (t) => checkSavedLogs(t, cluster));

  await t.test("the floating address is set", (t) => checkAddressSetting(t, cluster));

  await t.test("a node serves the floating address", withKeepalived, (t) =>
    checkAddressHolder(t, cluster),
  );

  await t.test("the sources sync a new commit without replacing anything", async (t) => {
    await checkEmptyCommit(t, cluster);
    await checkHelmRelease(t, cluster);
  });

  await t.test("Helm reads the release, and upgrades it for a change", withHelm, (t) =>
    checkHelmUpgrade(t, cluster),
  );

  await t.test("a deleted namespace is restored with its data", async (t) => {
    await cluster.sh(1, `skein restore ${fromClusterBackups} -n attic`);
    await untilRunning(cluster, ["attic/box"]);
    t.equal(
      await readFiles(cluster, "attic/box", "/things/row /run/secrets/pin"),
      "in the cluster's backup\n1234",
    );
  });

  await t.test("the standby takes over with the latest data", inFullTier, (t) =>
    checkStandby(t, cluster),
  );

  await t.test("the snapshot and the volume's backup are restored", (t) =>
    checkPoolRestores(t, cluster),
  );
});

t.test("a cluster is rebuilt from the repositories of 0.4", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  await cluster.form();
  await cluster.sh(1, `skein restore ${fromClusterBackups}`);
  // The cluster's backup has also saved the pool again.
  await checkPool(t, cluster, "live");
  await checkClaim(t, cluster);
  await checkRestoredCluster(t, cluster);
});

t.test("a backup file of 0.4 is restored into a new cluster", inFullTier, async (t) => {
  const cluster = await bootWithArchive(t, commit);
  const backup = JSON.parse(readFileSync(join(cluster.directory, "backup.json"), "utf8"));
  t.equal(backup.skeinBackup, 5, "the file has format 5");
  await restoreBackupFile(cluster);
  await checkRestoredCluster(t, cluster);
});
