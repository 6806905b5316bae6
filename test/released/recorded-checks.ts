// Checks of what every recording has had since release 0.3. `recording/populate.sh` creates it.

import type { Test } from "tap";
import type { ServiceView } from "../../src/api/contract/index.ts";
import type { SourceView } from "../../src/api/contract/workloads/sources.ts";
import { matchWhole } from "../match-whole.ts";
import type { DockerCluster } from "./docker-cluster.ts";
import { readFiles, readRecorded, untilRunning } from "./recorded-cluster.ts";

/** What the data directories and both kinds of cluster backup have in common. */
export async function checkSettings(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts } = cluster;
  await untilRunning(cluster, ["site/web", "wiki/wiki"]);
  t.equal(await readFiles(cluster, "site/web", "/page"), "first edition");
  t.equal(await readFiles(cluster, "wiki/wiki", "/pages/start"), "welcome");
  const { objects } = JSON.parse(await cluster.sh(1, "skein plan -f notes.yaml --json"));
  matchWhole(
    t,
    objects,
    Array(6).fill({ action: "none" }),
    "the objects are as their manifest says",
  );
  t.equal(await cluster.sh(1, "skein source key"), await cluster.sh(1, "cat before/age-recipient"));
  const [{ name, spec }] = readRecorded(cluster, "policies");
  matchWhole(t, await hosts.skeinJson(1, "policy", "ls"), [{ name, spec }]);
  matchWhole(t, await hosts.skeinJson(1, "notify", "ls"), { receivers: [{ name: "pager" }] });
}

/** The pool's row says whether it is the live data, a snapshot or a backup. */
export async function checkPool(t: Test, cluster: DockerCluster, row: string): Promise<void> {
  await untilRunning(cluster, ["ledger/db"]);
  t.equal(await readFiles(cluster, "ledger/db", "/rows/row /run/secrets/pin"), `${row}\n1234`);
}

export async function checkClaim(t: Test, cluster: DockerCluster): Promise<void> {
  await untilRunning(cluster, ["notes/notes"]);
  const content = await readFiles(cluster, "notes/notes", "/data/row /secret/word");
  t.equal(content, "in the claim\nsealed");
}

/** Every source syncs a commit that changes no file, and so must replace nothing. */
export async function checkEmptyCommit(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts, watch } = cluster;
  const containers = watch.allContainers();
  const commit = await cluster.sh(
    1,
    "cd repository; git commit -q --allow-empty -m Next; git rev-parse HEAD",
  );
  // Each recorded source is named after its namespace.
  const sources: readonly SourceView[] = readRecorded(cluster, "sources");
  await Promise.all(
    sources.map(({ namespace }) => cluster.sh(1, `skein source sync ${namespace}`)),
  );
  matchWhole(
    t,
    await hosts.skeinJson(1, "source", "ls"),
    sources.map(({ namespace }) => ({ namespace, phase: "synced", synced: { commit } })),
  );
  t.strictSame(
    revisionsOf(await hosts.skeinJson(1, "ls")),
    revisionsOf(readRecorded(cluster, "services")),
  );
  t.strictSame(watch.allContainers(), containers);
}

/** Leaves out what 0.6 has withheld, which has checks of its own: private ports, and the user bob. */
function revisionsOf(services: readonly ServiceView[]) {
  const withoutWithheld = (key: string, value: { name?: string }[]) => {
    if (key === "formerRoutes") return undefined;
    return key === "users" ? value.filter(({ name }) => name !== "bob") : value;
  };
  return services.map(({ name, revision, spec }) => ({
    name,
    revision,
    spec: JSON.parse(JSON.stringify(spec, withoutWithheld)),
  }));
}

export async function checkStandby(t: Test, cluster: DockerCluster): Promise<void> {
  const task = (await cluster.watch.tasks(1)).find(({ namespace }) => namespace === "ledger");
  await cluster.sh(1, "skein exec ledger/db /files write /rows/new upgraded");
  await cluster.sh(1, `skein volume move ledger_rows --to ${task?.node === "m1" ? "m2" : "m1"}`);
  t.equal(await readFiles(cluster, "ledger/db", "/rows/row /rows/new"), "live\nupgraded");
}

export async function checkPoolRestores(t: Test, cluster: DockerCluster): Promise<void> {
  const restore = (flags: string) =>
    cluster.sh(1, `skein volume restore ledger_rows --yes ${flags}`);
  await restore(`--snapshot ${readRecorded(cluster, "snapshot").id}`);
  await checkPool(t, cluster, "in the snapshot");
  const [firstBackup] = readRecorded(cluster, "snapshots").backups;
  const repository = "--from /run/shared/recorded/volume-backups --secret-file restic.env";
  await restore(`${repository} --snapshot ${firstBackup.id}`);
  await checkPool(t, cluster, "in the backup");
}

/** Forms a new cluster, and restores the recorded backup file into it. Returns the output. */
export async function restoreBackupFile(
  cluster: DockerCluster,
  ...daemonFlags: readonly string[]
): Promise<string> {
  await cluster.sh(1, "docker load --input image.tar");
  await cluster.form(...daemonFlags);
  return await cluster.sh(
    1,
    "skein restore --detach backup.json --passphrase-file passphrase 2>&1",
  );
}
