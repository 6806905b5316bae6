import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { createFiles, describeFiles } from "../../features/backups/files.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { shortTimeouts } from "../one-node.ts";
import { skip as noPools } from "../replication/cluster.ts";
import { TestHosts } from "../test-hosts.ts";

const skip = noPools || (!isInstalled("restic") && "needs restic");
const timeout = 900_000;
t.setTimeout(timeout);

t.test("plain and pooled volumes return from their backups", { skip, timeout }, async (t) => {
  const hosts = await TestHosts.start(2, { diskSize: "8G" });
  t.teardown(() => hosts[Symbol.asyncDispose]());
  const watch = new ClusterObserver(t, hosts, [1, 2]);
  const skein = async (words: string) =>
    outputOf([words], await hosts.skein(1, ...words.split(" ")));
  const until = (words: string, pattern: RegExp) =>
    watch.until(`${words} shows ${pattern}`, 120_000, async () =>
      pattern.test((await hosts.skein(1, ...words.split(" "))).stdout),
    );
  /** Runs a script with the host's tools, in the /data of a service's container. */
  const inData = async (number: number, service: string, script: string) => {
    const pid = `docker inspect -f '{{.State.Pid}}' $(docker ps -qf name=shop.${service})`;
    return outputOf(
      [script],
      await hosts.execAsync(number, ["sh", "-ec", `cd /proc/$(${pid})/root/data; ${script}`]),
    );
  };
  // The data is on m2, which is no voter, and so has to be granted the secret.
  await watch.startCluster({ flags: ["--runtime=docker"] });

  const directory = shortDirectory(t);
  const backup = { to: `${directory}/repository`, secret: "backup", cron: "@yearly" };
  mkdirSync(backup.to);
  writeFileSync(`${directory}/secret`, "correct-horse\n");
  for (const placement of [{ "x-machines": ["m2"] }, {}]) {
    const idle = { ...shortTimeouts, ...placement, image: "skein-test/web:1" };
    const stopped = { "x-backup": { ...backup, stop: true } };
    const project = {
      name: "shop",
      services: {
        plain: { ...idle, volumes: ["plain:/data", "wal:/wal"] },
        pooled: { ...idle, volumes: ["pooled:/data"] },
      },
      volumes: { plain: stopped, wal: stopped, pooled: { "x-copies": 1, "x-backup": backup } },
      secrets: { backup: { file: "./secret" } },
    };
    writeFileSync(`${directory}/compose.yaml`, JSON.stringify(project));
    await skein(`up -f ${directory}/compose.yaml`);
  }

  const expected = new Map<string, string>();
  for (const [name, methods] of [
    ["plain", ["stopped", "stopped", "snapshot"]],
    ["pooled", ["snapshot"]],
  ] as const) {
    expected.set(name, await inData(2, name, createFiles + describeFiles));
    const backups: BackupView[] = JSON.parse(
      await skein(`volume backup shop_${name} --json`),
    ).backups;
    t.strictSame(
      backups.map(({ method }) => method),
      methods,
    );
    t.equal(new Set(backups.map(({ atMs }) => atMs)).size, 1);
    t.match(await skein(`volume snapshots shop_${name}`), `${backups[0]?.id}`);
    await inData(2, name, "rm -r sub; touch mistake");
    const restore = `volume restore shop_${name} --from backup`;
    if (name === "plain") await t.rejects(skein(restore), /add --replace/);
    const undo = async (output: string) =>
      await skein(`volume restore shop_${name} --snapshot ${JSON.parse(output).undo} --yes --json`);
    const undone = await undo(await skein(`${restore} --replace --json`));
    t.match(await inData(2, name, "ls"), "mistake", `the restore of ${name} is undone`);
    await undo(undone);
    t.equal(
      await inData(2, name, describeFiles),
      expected.get(name),
      `${name} is restored in place`,
    );
  }
  t.match(
    await skein("volume snapshots shop_pooled"),
    /manual|diverged/,
    "the replaced data is kept",
  );

  await hosts.kill(2);
  await until("node ls", /m2.*failed/);
  await t.rejects(skein("volume restore shop_plain --from backup"), /node rm --force m2/);
  t.match(await skein("node rm --force m2 --yes"), /To use its backup of .* restore shop\//);
  await until("status", /skein volume restore shop_pooled --from backup/);
  for (const name of ["plain", "wal", "pooled"])
    await skein(`volume restore shop_${name} --from backup`);
  await until("volume inspect shop_pooled", /state +single/);
  for (const [name, files] of expected) {
    await until(`ps ${name}`, /running.*m1/);
    t.equal(await inData(1, name, describeFiles), files, `${name} is restored on another node`);
  }

  const copy = `volume restore shop_plain --from ${backup.to} --secret-file ${directory}/secret --as shop_copy`;
  t.match(await skein(copy), /restored shop_copy on m1/);
  await t.rejects(skein(copy), /already exists/);

  rmSync(backup.to, { recursive: true });
  mkdirSync(backup.to);
  await t.rejects(skein("volume backup shop_pooled"), /has disappeared/);
  t.match(await skein("volume backup shop_pooled --init"), /backed up shop_pooled from m1/);
  t.notMatch(hosts.daemonLog(1) + hosts.daemonLog(2), /correct-horse/);
});
