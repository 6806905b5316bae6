// Starts this checkout on what `record.ts` has stored of a release.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { skein } from "../../scripts/run.ts";
import { isInstalled, sshdWithoutHome } from "../../scripts/test-tools.ts";
import type { TaskView } from "../../src/api/contract/index.ts";
import { skip as poolsUnavailable } from "../e2e/replication/cluster.ts";
import { notFull } from "../tier.ts";
import { DockerCluster } from "./docker-cluster.ts";
import { extractArchive } from "./release.ts";

const missing = ["restic", "git", "/usr/sbin/sshd"].find((program) => !isInstalled(program));
const skip = missing ? `needs ${missing}` : poolsUnavailable;

/** The options of a test that opens a recording, by its tier. */
export const inCiTier = { skip, timeout: 800_000 };
export const inFullTier = { ...inCiTier, skip: notFull ?? skip };

/** The flags that select the cluster's backups, as they were recorded. */
export const fromClusterBackups =
  "--from /run/shared/recorded/cluster-backups --secret-file restic.env";

/** Boots two empty hosts, whose shared directory has the files of the archive. */
export async function bootWithArchive(t: Test, commit: string): Promise<DockerCluster> {
  const cluster = await DockerCluster.boot(t, [skein, skein]);
  extractArchive(commit, cluster.directory);
  // A running cluster adds to its repositories, and deletes backups by their age.
  await cluster.sh(1, "mkdir recorded; cp --archive volume-backups cluster-backups recorded");
  return cluster;
}

/** Gives each host its recorded image, volumes and data directory. */
export async function installRecordedData(cluster: DockerCluster): Promise<void> {
  const { hosts, numbers } = cluster;
  await Promise.all(
    numbers.map(async (number) => {
      await cluster.sh(
        number,
        `docker load --input image.tar
        engine=$(docker info --format '{{.DockerRootDir}}')
        cp --archive --remove-destination m${number}/volumes "$engine"
        cp --archive m${number}/skein /var/lib`,
      );
      await hosts.restartEngine(number);
    }),
  );
}

/** Starts the Git server and the recorded nodes, and waits until the recorded tasks run again. */
export async function startRecordedNodes(cluster: DockerCluster): Promise<void> {
  await cluster.sh(
    1,
    `mkdir /run/sshd; /usr/sbin/sshd -f /run/shared/sshd_config -o ${sshdWithoutHome}`,
  );
  await installRecordedData(cluster);
  for (const number of cluster.numbers) cluster.hosts.startDaemon(number);
  await cluster.untilReady();
  await cluster.untilVersionRaised();
  await untilRunning(cluster, listRunningServices(readRecorded(cluster, "tasks")));
}

/** Returns what a command printed in the recorded cluster. */
export function readRecorded({ directory }: DockerCluster, name: string) {
  return JSON.parse(readFileSync(join(directory, "before", `${name}.json`), "utf8"));
}

export function readBackupFormat({ directory }: DockerCluster): number {
  return JSON.parse(readFileSync(join(directory, "backup.json"), "utf8")).skeinBackup;
}

export function readFiles(cluster: DockerCluster, service: string, paths: string): Promise<string> {
  return cluster.sh(1, `skein exec ${service} /files read ${paths}`);
}

export function untilRunning(cluster: DockerCluster, services: readonly string[]): Promise<void> {
  return cluster.until(`${services.join(", ")} run`, async () => {
    const running = listRunningServices(await cluster.watch.tasks(1));
    return services.every((service) => running.includes(service));
  });
}

function listRunningServices(tasks: readonly TaskView[]): readonly string[] {
  return tasks
    .filter(({ status }) => status === "running")
    .map(({ namespace, service }) => `${namespace}/${service}`);
}
