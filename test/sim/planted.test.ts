import { readFileSync } from "node:fs";
import t from "tap";
import { plantedClusterBugs } from "../../sim/cluster/planted-bugs.ts";
import { plantedFailoverBugs } from "../../sim/cluster/planted-failover-bugs.ts";
import { plantedNotificationBugs } from "../../sim/cluster/planted-notification-bugs.ts";
import { plantedObjectBugs } from "../../sim/cluster/planted-object-bugs.ts";
import { plantedGossipBugs } from "../../sim/gossip/planted-bugs.ts";
import { plantedOverloadBugs } from "../../sim/gossip/planted-overload-bugs.ts";
import { plantedReleaseBugs } from "../../sim/releases/planted-bugs.ts";
import { plantedReplicationBugs } from "../../sim/replication/planted-bugs.ts";
import { plantedRestoreBugs } from "../../sim/restores/planted-bugs.ts";
import { plantedRotationBugs } from "../../sim/rotation/planted-bugs.ts";
import { plantedRunnerBugs } from "../../sim/runner/planted-bugs.ts";
import { plantedShutdownBugs } from "../../sim/shutdown/planted-bugs.ts";
import { plantedStaleDiskBugs } from "../../sim/stale-disk/planted-bugs.ts";
import { plantedStorageBugs } from "../../sim/storage/planted-bugs.ts";

// The Raft core's bugs replace safety rules and drivers, not text, so the compiler checks them.
t.test("the text that a planted bug replaces is in its source exactly once", async (t) => {
  for (const { name, file, find } of [
    ...plantedGossipBugs,
    ...plantedOverloadBugs,
    ...plantedClusterBugs,
    ...plantedObjectBugs,
    ...plantedNotificationBugs,
    ...plantedFailoverBugs,
    ...plantedRotationBugs,
    ...plantedRunnerBugs,
    ...plantedShutdownBugs,
    ...plantedStaleDiskBugs,
    ...plantedStorageBugs,
    ...plantedReplicationBugs,
    ...plantedReleaseBugs,
    ...plantedRestoreBugs,
  ]) {
    const source = readFileSync(new URL(`../../src/${file}`, import.meta.url), "utf8");
    t.equal(source.split(find).length - 1, 1, `${file}: ${name}`);
  }
});
