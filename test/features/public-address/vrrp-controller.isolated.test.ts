// The controller on a simulated host: its interfaces are made up, and keepalived is never run.

import { writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { join } from "node:path";
import t, { type Test } from "tap";
import { Keepalived } from "../../../src/features/public-address/io/keepalived.ts";
import { startVrrpController } from "../../../src/features/public-address/io/vrrp-controller.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import type { NodeWarning } from "../../../src/model/reasons/schemas.ts";
import type { VrrpReport } from "../../../src/model/state/automation/public-address.ts";
import type { NodeContext } from "../../../src/node/context.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { AlertHarness } from "../alerts/alert-harness.ts";
import { address, createCluster, setAddress } from "./cluster.ts";

/** Starts the controller of n1. The holder n2 advertises to `holderPeers`. */
function startNode(t: Test, holderPeers: string[]) {
  const directory = t.testdir({});
  writeFileSync(join(directory, "keepalived"), "", { mode: 0o755 });
  process.env["PATH"] = directory;
  const ownAddress = { address: "192.0.2.1", cidr: "192.0.2.1/24", internal: false };
  const eth0 = [ownAddress];
  t.capture(os, "networkInterfaces", () => ({ eth0 }));
  syncBuiltinESMExports();
  process.getuid = () => 0;
  const takeStarts = t.capture(Keepalived.prototype, "start", async () => undefined);

  const cluster = createCluster(setAddress());
  const harness = new AlertHarness(cluster);
  const observeHolder = (peers: string[]) => {
    harness.reportOverrides.set("n2", { vrrp: { isHolder: true, peers } });
    return harness.inputs.observations;
  };
  const observations = new Cell(observeHolder(holderPeers));
  const clock = new VirtualClock();
  const status = {
    report: new Cell<VrrpReport | undefined>(undefined),
    warning: new Cell<NodeWarning | undefined>(undefined),
    isInUse: new Cell(false),
  };
  const paths = { keepalived: join(directory, "state"), keepalivedLog: join(directory, "log") };
  const controller = startVrrpController(
    {
      self: nodeId("n1"),
      state: new Cell(cluster.state),
      observations,
      isSettled: new Cell(true),
      isReady: new Cell(true),
      settings: { listen: { host: "127.0.0.1", port: 7946 } } as NodeContext["settings"],
      paths: paths as NodeContext["paths"],
      clock,
      logger: silentLogger,
    },
    status,
  );
  t.teardown(() => controller[Symbol.asyncDispose]());
  return { clock, status, observations, observeHolder, takeStarts, eth0 };
}

t.test("a new node starts keepalived only once the holder advertises to it", async (t) => {
  const { clock, status, observations, observeHolder, takeStarts } = startNode(t, ["192.0.2.3"]);
  await clock.advance(5_000);
  t.equal(status.warning.get(), undefined, "nothing else keeps it from starting");
  t.equal(takeStarts().length, 0, "it would hear no holder, and become a second one");
  observations.set(observeHolder(["192.0.2.1", "192.0.2.3"]));
  await clock.advance(1_000);
  t.not(takeStarts().length, 0, "it starts");
});

t.test("a node runs no keepalived while it lacks its own address", async (t) => {
  const applied = { address, source: "192.0.2.1", peers: ["192.0.2.2"], config: "" };
  let isRunning = true;
  t.intercept(Keepalived.prototype, "isRunning", { get: () => isRunning });
  t.intercept(Keepalived.prototype, "applied", { get: () => (isRunning ? applied : undefined) });
  t.capture(Keepalived.prototype, "update", () => undefined);
  t.capture(Keepalived.prototype, "stop", async () => {
    isRunning = false;
  });
  const { clock, status, takeStarts, eth0 } = startNode(t, ["192.0.2.1"]);
  await clock.advance(2_000);
  t.ok(isRunning);

  // DHCP has given the host another address.
  const other = { address: "192.0.2.77", cidr: "192.0.2.77/24", internal: false };
  const lost = eth0.splice(0, 1, other);
  await clock.advance(1_000);
  t.notOk(isRunning, "it would hear no holder, and become a second one");
  t.has(status.warning.get(), { reason: "keepalived_failed" });

  await clock.advance(60_000);
  eth0.push(...lost);
  await clock.advance(1_000);
  t.equal(takeStarts().length, 1, "it starts again without a backoff");
});
