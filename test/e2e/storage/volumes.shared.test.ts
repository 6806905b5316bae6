import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { docker, removeVolumes, testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { shell, shortTimeouts, whyNoNode } from "../one-node.ts";
import { useSharedNode } from "../shared-node.ts";

t.test("volumes on one node", { skip: await whyNoNode(), timeout: 240_000 }, async (t) => {
  const directory = shortDirectory(t);
  const at = (name: string) => join(directory, name);
  const prefix = `skein-test-${randomBytes(4).toString("hex")}`;
  const data = `${prefix}-data`;
  const left = () => docker("volume", "ls", "-q", "--filter", `name=${prefix}`);
  t.teardown(async () => removeVolumes(...(await left()).trim().split("\n")));
  await docker("volume", "create", `${prefix}-theirs`);
  await using one = await useSharedNode();
  const skein = async (...args: readonly string[]) => {
    const { status, stdout, stderr } = await one.node.skein(...args);
    if (status !== 0) throw new Error(`exit ${status}: ${stderr}`);
    return stdout;
  };
  const inside = (line: string) => skein("exec", "db", "sh", "-ec", line);
  const up = (version: string) => {
    const db = {
      ...shortTimeouts,
      ...shell(`echo ${version} >> /data/log; exec sleep 1000`),
      image: testImage,
      stop_signal: "SIGKILL",
      tmpfs: "/scratch:uid=70,gid=71,mode=700,exec",
      volumes: ["data:/data", "files:/files", "fast:/fast", "theirs:/theirs", `${at("new")}:/new`],
    };
    const volumes = {
      data: { name: data, labels: { team: "shop" } },
      files: {
        name: `${prefix}-files`,
        driver_opts: { type: "none", o: "bind", device: at("files") },
      },
      fast: {
        name: `${prefix}-fast`,
        driver_opts: { type: "tmpfs", device: "tmpfs", o: "size=1m" },
      },
      theirs: { name: `${prefix}-theirs`, external: true },
    };
    writeFileSync(at("c.yaml"), JSON.stringify({ name: "kinds", services: { db }, volumes }));
    return skein("up", "-f", at("c.yaml"));
  };
  mkdirSync(at("files"));
  await up("one");

  await t.test("mounts are created as the manifest specifies", async (t) => {
    const seen = await inside(
      "touch /files/a /new/b; stat -c '%u:%g %a' /scratch; cat /proc/mounts",
    );
    t.match(seen, /^70:71 700$/m);
    t.match(seen, /^tmpfs \/scratch (?!.*noexec)/m);
    t.match(seen, /^tmpfs \/fast .*size=1024k/m);
    t.ok(existsSync(at("files/a")), "a bind volume uses the host directory");
    t.ok(existsSync(at("new/b")), "a directory that no node had is created");
    t.match(await skein("volume", "inspect", data), /used by +kinds\/db\n.*team=shop/s);
    t.match(await skein("volume", "inspect", data, "--node", "n1"), /node +n1\n/);
  });

  await t.test("data survives an update, and can be restored from an archive", async (t) => {
    await skein("volume", "export", data, at("one.tgz"));
    t.equal(execFileSync("tar", ["-xzOf", at("one.tgz"), "./log"]).toString(), "one\n");
    await up("two");
    writeFileSync(at("cut.tgz"), readFileSync(at("one.tgz")).subarray(0, -10));
    await t.rejects(
      skein("volume", "import", data, at("cut.tgz"), "--replace"),
      /exit 2: .*Cannot read .*cut\.tgz/,
    );
    await t.rejects(skein("volume", "import", data, at("one.tgz")), /exit 7: .*add --replace/s);
    t.equal(
      await inside("cat /data/log; echo later | tee -a /data/log > /data/more"),
      "one\ntwo\n",
    );
    await skein("volume", "import", data, at("one.tgz"), "--replace");
    t.equal(
      await inside("cat /data/*"),
      "one\ntwo\n",
      "the archive's line, and that of the new start",
    );
    await skein("volume", "export", data, at("two.tgz"), "--stop");
    t.match(
      await skein("ps", "db", "-n", "kinds"),
      /db\.1 +running/,
      "export --stop waits for the task to run again",
    );
  });

  await t.test(
    "a volume is deleted only on request, if it is unused and the cluster created it",
    async (t) => {
      await t.rejects(skein("volume", "rm", data), /exit 7: .*used by kinds\/db/);
      await skein("down", "-n", "kinds");
      t.match(await skein("volume", "prune"), /-data +n1 +engine +unused/);
      t.match(await left(), data);
      await skein("volume", "prune", "--yes", "-n", "kinds");
      t.equal((await left()).trim(), `${prefix}-theirs`);
      t.ok(existsSync(at("files/a")));
    },
  );
});
