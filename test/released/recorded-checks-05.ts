// Checks of what recordings have had since release 0.5. `recording/populate.sh` creates it.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { skein } from "../../scripts/run.ts";
import type { SettingView } from "../../src/api/contract/cluster/settings.ts";
import type { TokenView } from "../../src/api/contract/cluster/tokens.ts";
import type { RunView, ServiceView, StatusView } from "../../src/api/contract/index.ts";
import type { BackupView } from "../../src/api/contract/storage/volume-backups.ts";
import { openGenerationFile } from "../../src/node/identity/stale-disk/generation-file.ts";
import { neighbour } from "../e2e/test-hosts.ts";
import { matchWhole } from "../match-whole.ts";
import { untilValue } from "../until.ts";
import type { DockerCluster } from "./docker-cluster.ts";
import { restoreBackupFile } from "./recorded-checks.ts";
import {
  checkRestoredCluster,
  checkRestoredData,
  testRecordedNodes,
} from "./recorded-checks-04.ts";
import {
  fromClusterBackups,
  inFullTier,
  installRecordedData,
  readFiles,
  readRecorded,
  untilRunning,
} from "./recorded-cluster.ts";
import { withSteppedClock } from "./stepped-clock.ts";

/** A restore into such a cluster names the private range that the backup has. */
const withoutPrivateRange = "--address-range=198.18.0.0/15";

/** Runs the checks of 0.4 too. See {@link testRecordedNodes} for `slowChecks`. */
export async function testRecordedNodes05(
  t: Test,
  cluster: DockerCluster,
  slowChecks: typeof inFullTier,
): Promise<void> {
  await t.test("the token keeps its prefix", (t) => checkTokenRecord(t, cluster));

  await t.test("services keep their private addresses", (t) => checkPrivateRange(t, cluster));

  await t.test("the cluster's trusted proxy applies", (t) => checkTrustedProxy(t, cluster));

  await testRecordedNodes(t, cluster, slowChecks);

  await t.test("each disk continues from its generation", (t) => checkGenerations(t, cluster));

  await t.test("a pre_start job runs again only for a new version", inFullTier, (t) =>
    checkMigration(t, cluster),
  );

  await t.test("backups continue their numbers, and a dump is restored", inFullTier, (t) =>
    checkNumberedBackups(t, cluster),
  );
}

/** Forms a new cluster, and restores the recorded repositories into it. */
export async function checkRebuild(t: Test, cluster: DockerCluster, flags = ""): Promise<void> {
  await cluster.form(withoutPrivateRange);
  const output = await cluster.sh(1, `skein restore ${fromClusterBackups} ${flags} 2>&1`);
  await checkRestoredData(t, cluster);
  await checkDump(t, cluster, { output, row: "in the second dump" });
  t.match(output, "skein job run till/db-pre-start-1", "the step does not run again");
  await checkRestoredCluster(t, cluster);
  await checkRestoredSettings(t, cluster, output);
}

/** Forms a new cluster, and restores the recorded backup file into it. */
export async function checkBackupFile(t: Test, cluster: DockerCluster): Promise<void> {
  const output = await restoreBackupFile(cluster, withoutPrivateRange);
  await checkRestoredCluster(t, cluster);
  await checkRestoredSettings(t, cluster, output);
}

async function checkGenerations(t: Test, cluster: DockerCluster): Promise<void> {
  for (const number of cluster.numbers) {
    const recorded = openGenerationFile(join(cluster.directory, `m${number}`, "skein")).load().own;
    const { runs } = await untilValue(
      `m${number} advances its generation`,
      () => openGenerationFile(cluster.hosts.dataPath(number)).load().own,
      ({ count }) => count > recorded.count,
    );
    matchWhole(t, runs, [...recorded.runs, { firstCount: recorded.count + 1 }], `m${number}`);
  }
}

/** Starts the recorded nodes. m1 has an earlier generation of its disk than m2 has recorded. */
export async function checkStaleDisk(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts, watch } = cluster;
  await installRecordedData(cluster);
  await cluster.sh(1, "cp before/older-generations.json /var/lib/skein/generations.json");
  hosts.startDaemon(2);
  await cluster.until("m2 responds", async () => (await watch.nodes(2)).length > 0);
  const [status] = await once(hosts.startDaemon(1), "exit");
  t.equal(status, 8, "m1 stands back");
  t.strictSame(watch.allContainers([1]), [], "it runs no task");
}

/** The trusted proxy is m2, and `office.test` admits only the neighbour. */
async function checkTrustedProxy(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts } = cluster;
  const settings = await hosts.skeinJson<readonly SettingView[]>(1, "node", "settings", "show");
  t.strictSame(
    settings.filter(({ value }) => value !== null),
    [{ name: "trusted-proxy", value: hosts.address(2), adoptedFrom: [], flags: [] }],
  );

  const headers = `--header 'Host: office.test' --header 'X-Forwarded-For: ${neighbour.address}'`;
  const forward = (from: number, to: number) =>
    cluster.sh(from, `busybox wget -q -O - ${headers} http://${hosts.address(to)}/`);
  await untilServed("m1 believes the header of m2", () => forward(2, 1));
  await t.rejects(forward(1, 2), /403 Forbidden/, "m2 ignores the header of m1");
}

async function checkPrivateRange(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts, watch } = cluster;
  const { addressRange } = await hosts.skeinJson<StatusView>(1, "status");
  t.equal(addressRange, readRecorded(cluster, "status").addressRange);
  const addresses = addressesOf(await hosts.skeinJson(1, "ls"));
  t.strictSame(addresses, addressesOf(readRecorded(cluster, "services")));

  // The recorded image has no HTTP client, so the host's runs in the container's network.
  const task = (await watch.tasks(1)).find(({ service }) => service === "desk");
  const request = `pid=$(docker inspect --format '{{.State.Pid}}' ${task?.containerId})
    nsenter --target $pid --net busybox wget -q -O - http://${addresses["office/desk"]}/`;
  await untilServed("the service responds at its address", () =>
    cluster.sh(Number(task?.node.slice(1)), request),
  );
}

function addressesOf(services: readonly ServiceView[]) {
  return Object.fromEntries(
    services.map(({ namespace, name, address }) => [`${namespace}/${name}`, address]),
  );
}

export async function untilServed(what: string, request: () => Promise<string>): Promise<void> {
  await untilValue(
    what,
    () => request().catch(String),
    (response) => response === "served",
  );
}

/** Holds after the token has expired too, until the creation of another token deletes it. */
async function checkTokenRecord(t: Test, cluster: DockerCluster): Promise<void> {
  const [{ id, expiresAt }] = readRecorded(cluster, "tokens");
  const tokens = await cluster.hosts.skeinJson<readonly TokenView[]>(1, "token", "ls");
  matchWhole(
    t,
    tokens.filter(({ name }) => name === "previews"),
    [{ id, role: "deploy", namespaces: [/^pr-\*$/], expiresAt }],
  );
}

/** Starts the recorded nodes at the time of the recording, since a token lasts at most a year. */
export async function checkTokenAccess(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts, directory, numbers } = cluster;
  const { program, setOffset } = withSteppedClock(directory, skein);
  setOffset(readRecorded(cluster, "backup").status.success.atMs + 60_000 - Date.now());
  await installRecordedData(cluster);
  for (const number of numbers) {
    await cluster.install(number, program);
    hosts.startDaemon(number);
  }
  await cluster.untilReady();

  const compose = { services: { web: { image: "skein-test/files:1" } } };
  writeFileSync(join(directory, "preview.yaml"), JSON.stringify(compose));
  const remote = `skein --host ${hosts.address(2)} --token-file previews.token`;
  const deploy = (namespace: string) =>
    cluster.sh(1, `${remote} up -f preview.yaml -n ${namespace}`);
  t.match(await deploy("pr-7"), "pr-7/web");
  await t.rejects(deploy("production"), /pr-\*/, "another namespace is refused");
}

/** `till.yaml` has a `pre_start` step that writes the schema, which was edited afterwards. */
async function checkMigration(t: Test, cluster: DockerCluster): Promise<void> {
  const listRuns = () =>
    cluster.hosts.skeinJson<readonly RunView[]>(1, "job", "runs", "till/db-pre-start-1");
  const readSchema = () => readFiles(cluster, "till/db", "/sales/schema");
  await cluster.sh(1, "skein up -f till.yaml");
  t.strictSame(await listRuns(), readRecorded(cluster, "runs"), "the same file runs nothing");
  t.equal(await readSchema(), "edited after the migration");

  await cluster.sh(1, "VERSION=2 skein up -f till.yaml");
  t.has(
    (await listRuns()).find(({ number }) => number === 2),
    { state: "succeeded", revision: 2 },
  );
  t.equal(await readSchema(), "version 2");
}

/** The command before each backup of `till_sales` copies the row to the dump. */
async function checkNumberedBackups(t: Test, cluster: DockerCluster): Promise<void> {
  const { hosts } = cluster;
  const recorded: readonly BackupView[] = readRecorded(cluster, "dumps").backups;
  await cluster.sh(1, "skein volume backup till_sales");
  const { backups } = await hosts.skeinJson<{ backups: readonly BackupView[] }>(
    1,
    "volume",
    "snapshots",
    "till_sales",
  );
  t.strictSame(backups.slice(0, 2), recorded);
  t.has(backups[2], {
    sequence: 3,
    lineage: recorded[0]?.lineage,
    command: { dump: "/sales/dump" },
  });
  t.equal(await readFiles(cluster, "till/db", "/sales/dump"), "live");

  const restore = `skein volume restore till_sales --replace ${fromClusterBackups}`;
  await checkDump(t, cluster, {
    output: await cluster.sh(1, `${restore} --snapshot ${recorded[0]?.id} 2>&1`),
    row: "in the first dump",
  });
}

/** Checks the `output` of a restore, and the dump that it has brought back. */
async function checkDump(
  t: Test,
  cluster: DockerCluster,
  { output, row }: { readonly output: string; readonly row: string },
): Promise<void> {
  t.match(output, "the dump /sales/dump is not loaded");
  await untilRunning(cluster, ["till/db"]);
  t.equal(await readFiles(cluster, "till/db", "/sales/dump"), row);
}

/** Checks a cluster without a private range, and the `output` of the restore that has filled it. */
async function checkRestoredSettings(
  t: Test,
  cluster: DockerCluster,
  output: string,
): Promise<void> {
  const { addressRange } = readRecorded(cluster, "status");
  t.match(output, `the services had private addresses in ${addressRange}`);
  await checkTrustedProxy(t, cluster);
}
