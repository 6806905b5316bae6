// A disk that runs low during a restore, or while it has the data that one has replaced.

import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import t from "tap";
import { startExpiringReplacedData } from "../../../src/features/backups/io/expire-replaced-data.ts";
import { stagingPath } from "../../../src/features/backups/io/snapshot-layout.ts";
import { whenCell } from "../../../src/lib/index.ts";
import { options } from "../../features/backups/backed-up-node.ts";
import { project, startRestoredCluster, writeFiles } from "./restored-cluster.ts";

const skip = process.getuid?.() === 0 ? false : "needs root";

t.test("a download gives way before its disk is full, and is deleted", { skip }, async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { addBackup, restore, restic, context, daemon, listHalted, world } = cluster;
  // This waits until the daemon has emptied the directory.
  await t.rejects(daemon.backups.backUp("unknown", options));
  const staging = stagingPath(context);
  mkdirSync(staging, { recursive: true });
  using mounts = new DisposableStack();
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=10m", "tmpfs", staging]);
  mounts.defer(() => execFileSync("umount", ["--lazy", staging]));
  addBackup("shop_data", { rows: "saved" });
  restic.on("restore", 'head -c 10000000 /dev/zero >"$target/rows"; exec sleep 600');
  await t.rejects(restore("shop_data", { replace: true }), /must stay free for running services/);
  t.strictSame([readdirSync(staging), listHalted(), world.state.restores], [[], [], undefined]);
});

t.test("replaced data gives way before its disk is full, with an event", { skip }, async (t) => {
  const cluster = await startRestoredCluster(t, project("shop"));
  const { addBackup, restore, context, directoryOf, world } = cluster;
  const disk = dirname(directoryOf("shop_data"));
  using mounts = new DisposableStack();
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=10m", "tmpfs", disk]);
  mounts.defer(() => execFileSync("umount", ["--lazy", disk]));
  writeFiles(directoryOf("shop_data"), { rows: "x".repeat(4_000_000) });
  addBackup("shop_data", { rows: "saved" });
  await restore("shop_data", { replace: true, detach: true });
  t.equal(world.state.replacedData?.length, 1);
  const events: string[] = [];
  const recordEvent = (reason: string, _volume: string, text: string) =>
    void events.push(`${reason} ${text}`);
  await using _expiry = startExpiringReplacedData({ ...context, recordEvent });
  writeFileSync(`${directoryOf("shop_data")}/log`, "x".repeat(5_800_000));
  await whenCell(context.state, ({ replacedData }) => replacedData === undefined, options);
  t.match(events.join(), /^ReplacedDataDeleted .* shop_data .* its disk was nearly full\.$/);
  t.strictSame([readdirSync(disk), cluster.rowsOf("shop_data")], [["_data"], "saved"]);
});
