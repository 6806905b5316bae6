// An application that migrates its own files is updated, and returns with them.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { notLong } from "../../tier.ts";
import { GuideHosts } from "../guide-hosts.ts";
import { shortTimeouts } from "../one-node.ts";
import { skip as poolsUnavailable } from "../replication/cluster.ts";
import { testHostsUnavailable } from "../test-hosts.ts";

const skip = testHostsUnavailable() ?? false;
const timeout = 900_000;
t.setTimeout(timeout);

/** Version 2 fails at once, and version 4 after it has listened. */
const program = `[ "$$(cat /data/schema || echo 0)" -le \${V} ] || exit 1
echo \${V} >/data/schema
case \${V} in 2) exit 1;; 4) httpd -p 80; sleep 3; exit 1;; esac
exec httpd -f -p 80`;

t.test("an update is undone with its data", { skip, timeout }, async (t) => {
  const cluster = await GuideHosts.boot(t, 1);
  const { folder } = cluster;
  await cluster.startCluster(["--runtime=docker"]);
  await cluster.must("for v in 1 2 3 4; do docker tag skein-test/web:1 localhost/notes:$v; done");
  const inside = (script: string) => cluster.must(`skein exec app sh -c '${script}'`);
  const read = async () => (await inside("cat /data/schema /data/rows | xargs")).trim();
  const up = (version: number) => cluster.type(`V=${version} skein up`, {});

  async function deploy(name: string, volume: object) {
    const app = {
      ...shortTimeouts,
      ...{ image: "localhost/notes:${V:-1}", restart: "always", volumes: ["data:/data"] },
      ...{ entrypoint: ["sh", "-c"], command: [program.replaceAll("${V}", "${V:-1}")] },
      ports: ["80"],
      deploy: { update_config: { monitor: "5s" } },
    };
    const project = { name, services: { app }, volumes: { data: volume } };
    writeFileSync(join(folder, "compose.yaml"), JSON.stringify(project));
    await cluster.must("skein up");
    await inside("echo a >/data/rows");
  }

  async function undoTwice(t: Test) {
    t.match(await up(3), { status: 0 });
    await inside("echo b >>/data/rows");
    t.match(await cluster.must("skein history"), /^1 .* can return with its data/m);
    const unconfirmed = await cluster.type("skein rollback --data", {});
    t.match(unconfirmed, { status: 2, output: /sets aside the writes of the last/ });
    t.equal(await read(), "3 a b");
    await cluster.must("skein rollback --data --yes");
    t.equal(await read(), "1 a");
    await cluster.must("skein rollback --data --yes");
    t.equal(await read(), "3 a b");
  }

  await t.test("by itself, if the new version has never served", async (t) => {
    await deploy("plain", {});
    t.match(await up(2), { status: 1, output: /Its data went back too/ });
    t.equal(await read(), "1 a");
  });

  await t.test("after it has succeeded, and that is undone too", undoTwice);

  await t.test("with the command that `up` and the alert name, if it has served", async (t) => {
    const command = "skein rollback --to 5 --data -n plain";
    t.match(await up(4), { status: 1, output: command });
    await cluster.untilPrinted("skein status --json || true", new RegExp(command));
    t.notMatch(await cluster.must(`${command} --yes`), "paused");
    t.equal(await read(), "3 a b");
  });

  await t.test("from a snapshot, in a pool", { skip: poolsUnavailable }, async (t) => {
    await deploy("pooled", { "x-snapshots": { hourly: 1 } });
    await undoTwice(t);
  });

  const lacksRestic = notLong ?? (!isInstalled("restic") && "needs restic");
  await t.test("from a backup, if it is too large to copy", { skip: lacksRestic }, async (t) => {
    await deploy("large", {});
    await inside("cd /data; mkdir many; cd many; seq 200001 | xargs touch");
    t.match(await cluster.must("V=3 skein plan 2>&1"), /warning: .*restore point/);
    mkdirSync(join(folder, "repository"));
    await cluster.must("echo RESTIC_PASSWORD=secret | skein secret set backups");
    await cluster.must(`skein backup --to ${folder}/repository --secret backups`);
    await undoTwice(t);
  });
});
