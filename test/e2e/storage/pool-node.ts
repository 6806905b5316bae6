// One Docker node that can have pools, and a project whose service `db` mounts the volume `data`.

import { spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import type { VolumeView } from "../../../src/api/contract/index.ts";
import { poolsPath } from "../../../src/node/paths.ts";
import { KubeCluster, kubeClusterUnavailable, outputOf } from "../kubernetes/cluster.ts";
import { shortTimeouts } from "../one-node.ts";

export const image = "skein-test/seeded:1";
export const skip =
  kubeClusterUnavailable() ?? (spawnSync("btrfs", ["version"]).status !== 0 && "needs btrfs-progs");

export async function startPoolNode(t: Test) {
  const kube = await KubeCluster.start(t, 1);
  const { hosts, watch, directory } = kube;
  const pools = poolsPath(hosts.dataPath(1));
  const skein = (words: string) => kube.skein(...words.split(" "));
  const onHost = async (line: string) =>
    outputOf([line], await hosts.execAsync(1, ["sh", "-ec", line]));
  const inTask = (project: string, line: string) =>
    kube.skein("exec", `${project}/db`, "sh", "-c", line);
  const until = (what: string, test: () => Promise<boolean>) => watch.until(what, 90_000, test);
  const listVolumes = async () =>
    (await hosts.skeinJson<VolumeView[]>(1, "volume", "ls", "--all")).map(
      ({ name, status, role }) =>
        role === "orphan" ? role : `${name} ${status} ${role ?? "plain"}`,
    );
  const untilListed = (row: string) => until(row, async () => (await listVolumes()).includes(row));
  const readByName = (volume: string) =>
    onHost(`docker run --rm --network none -v ${volume}:/v ${image} cat /v/rows`);
  const listImages = () => readdirSync(pools).filter((name) => name.endsWith(".img"));

  async function readRows(): Promise<string | undefined> {
    let rows: string | undefined;
    await until("the task runs", async () => {
      rows = await inTask("shop", "cat /data/rows").catch(() => undefined);
      return rows !== undefined;
    });
    return rows;
  }

  async function deploy(name: string, data: object, others = {}): Promise<void> {
    const db = { ...shortTimeouts, image, volumes: ["data:/data"] };
    const file = join(directory, `${name}.yaml`);
    writeFileSync(file, JSON.stringify({ name, services: { db, ...others }, volumes: { data } }));
    await skein(`up -f ${file}`);
  }

  async function reboot(whileOff: () => void = () => undefined): Promise<void> {
    await hosts.kill(1);
    whileOff();
    await hosts.start(1);
    hosts.startDaemon(1);
    await watch.untilReady();
  }

  await onHost(`docker run --name seed skein-test/web:1 sh -c 'mkdir /data; echo image > /data/rows; busybox chown -R 70:70 /data'
    docker commit -c 'CMD ["sh", "-c", "trap exit TERM; sleep 1d & wait"]' seed ${image}; docker rm seed`);

  return {
    kube,
    hosts,
    directory,
    pools,
    skein,
    onHost,
    inTask,
    until,
    listVolumes,
    untilListed,
    readByName,
    listImages,
    readRows,
    deploy,
    reboot,
  };
}
