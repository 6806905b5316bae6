import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { findResticPrograms } from "../../../scripts/backup-tools.ts";
import { capture, DemoNode } from "../../../scripts/demo/cluster.ts";
import { skein } from "../../../scripts/run.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

const skip = findResticPrograms().length === 0 && "needs restic";

t.test(
  "a second cluster restores an earlier state while the original runs",
  { skip, timeout: 300_000 },
  async (t) => {
    const directory = shortDirectory(t);
    const start = async (name: string, address: string) => {
      const node = new DemoNode({ name, address, directory, runtime: "process" });
      t.teardown(() => node.remove());
      await startCluster([node]);
      return node;
    };
    const [original, spare] = await Promise.all([
      start("n1", "127.0.159.1"),
      start("n2", "127.0.159.2"),
    ]);
    const [repository, file] = [join(directory, "repository"), join(directory, "password")];
    writeFileSync(file, "open sesame");
    await original.skein("secret", "set", "key", file);
    const turnOn = ["backup", "--to", repository, "--secret", "key"];
    t.match(await original.skein(...turnOn, "--cron", "0 0 31 2 *"), { stderr: "0 0 31 2 *" });
    t.match(await original.skein(...turnOn), { stderr: /settings are unchanged.*does not exist/ });
    mkdirSync(repository);
    const { status } = JSON.parse((await original.skein(...turnOn, "--json")).stdout);
    await original.skein("secret", "set", "later", file);
    t.match(await original.skein("backup", "--now"), { status: 0, stdout: "30 days" });

    const restore = ["restore", "--from", repository];
    const check = [...restore, "--secret-file", file, "--dry-run"];
    t.match(await spare.skein(...check), { status: 0 });
    t.match(await spare.skein("backup", "--status"), { stdout: "has no off-site backup" });
    const typed = await capture("python3", [
      join(import.meta.dirname, "../in-terminal.py"),
      JSON.stringify([{ after: "RESTIC_PASSWORD: ", keys: "open sesame\r" }]),
      ...[
        skein,
        ...restore,
        "--host",
        spare.socketPath,
        "--at",
        new Date(status.success.atMs).toISOString(),
      ],
    ]);
    t.match(typed, { status: 0, stdout: "+ secret key" });
    t.notMatch(typed.stdout, /sesame|later/);
    t.match(await spare.skein("status"), { stdout: "skein backup --resume" });

    t.match(await spare.skein("backup", "--resume"), { status: 0 });
    t.match(await original.skein(...check), { stderr: "several clusters" });
    t.match(await original.skein(...check.slice(0, -1), "--cluster", "n1"), {
      stderr: "backups of its own",
    });
    renameSync(repository, `${repository}.gone`);
    t.match(await original.skein("backup", "--now"), { stderr: "has disappeared" });
    t.match(await original.skein("status"), { stdout: "has disappeared" });
  },
);

t.test(
  "backups that are turned on again through a follower keep their retention",
  { skip, timeout: 300_000 },
  async (t) => {
    const directory = shortDirectory(t);
    const [leader, follower] = [3, 4].map((number) => {
      const [name, address] = [`n${number}`, `127.0.159.${number}`];
      const node = new DemoNode({ name, address, directory, runtime: "process" });
      t.teardown(() => node.remove());
      return node;
    }) as [DemoNode, DemoNode];
    await startCluster([leader, follower]);
    const [repository, file] = [join(directory, "repository"), join(directory, "password")];
    mkdirSync(repository);
    writeFileSync(file, "open sesame");
    await leader.skein("secret", "set", "key", file);
    const turnOn = ["backup", "--to", repository, "--secret", "key"];
    t.match(await leader.skein(...turnOn, "--keep", "forever"), { status: 0 });
    t.match(await leader.skein("backup", "--off"), { status: 0 });

    const { status, stdout, stderr } = await follower.skein(...turnOn);
    t.equal(status, 0);
    t.match(stdout + stderr, "the retention is forever instead of 30d");
    t.match(await follower.skein(...turnOn, "--keep", "30d", "--yes"), {
      status: 0,
      stdout: "30 days",
    });
  },
);
