// A restore whose download is larger than its backup has said.

import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync } from "node:fs";
import t from "tap";
import { stagingPath } from "../../../src/features/backups/io/snapshot-layout.ts";
import { options } from "../../features/backups/backed-up-node.ts";
import { project, startRestoredCluster } from "./restored-cluster.ts";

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
