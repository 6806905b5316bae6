// The controller on a simulated host: its interfaces are made up, and keepalived is never run.

import { writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { join } from "node:path";
import t from "tap";
import { Keepalived } from "../../../src/features/public-address/io/keepalived.ts";
import { startVrrpController } from "../../../src/features/public-address/io/vrrp-controller.ts";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import type { NodeWarning } from "../../../src/model/reasons/schemas.ts";
import type { VrrpReport } from "../../../src/model/state/automation/public-address.ts";
import type { NodeContext } from "../../../src/node/context.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { AlertHarness } from "../alerts/alert-harness.ts";
import { createCluster, setAddress } from "./cluster.ts";

t.test("a new node starts keepalived only once the holder advertises to it", async (t) => {
  const directory = t.testdir({});
  writeFileSync(join(directory, "keepalived"), "", { mode: 0o755 });
  process.env["PATH"] = directory;
  const ownAddress = { address: "192.0.2.1", cidr: "192.0.2.1/24", internal: false };
  t.capture(os, "networkInterfaces", () => ({ eth0: [ownAddress] }));
  syncBuiltinESMExports();
  process.getuid = () => 0;
  const takeStarts = t.capture(Keepalived.prototype, "start", async () => undefined);

  const cluster = createCluster(setAddress());
  const harness = new AlertHarness(cluster);
  const observeHolder = (peers: string[]) => {
    harness.reportOverrides.set("n2", { vrrp: { isHolder: true, peers } });
    return harness.inputs.observations;
  };
  const observations = new Cell(observeHolder(["192.0.2.3"]));
  const clock = new VirtualClock();
  const status = {
    report: new Cell<VrrpReport | undefined>(undefined),
    warning: new Cell<NodeWarning | undefined>(undefined),
    isInUse: new Cell(false),
  };
  const paths = { keepalived: join(directory, "state"), keepalivedLog: join(directory, "log") };
  await using _controller = startVrrpController(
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

  await clock.advance(5_000);
  t.equal(status.warning.get(), undefined, "nothing else keeps it from starting");
  t.equal(takeStarts().length, 0, "it would hear no holder, and become a second one");
  observations.set(observeHolder(["192.0.2.1", "192.0.2.3"]));
  await clock.advance(1_000);
  t.equal(takeStarts().length, 1);
});
