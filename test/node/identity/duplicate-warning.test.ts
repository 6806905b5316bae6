import { rmSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import t from "tap";
import { Cell } from "../../../src/lib/index.ts";
import { emptyClusterState } from "../../../src/model/state/index.ts";
import { DuplicateNodeTracker } from "../../../src/node/identity/duplicate-warning.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterNode } from "../../builders.ts";

t.test("the warning expires ten minutes after a copy's last start", async (t) => {
  const clock = new VirtualClock();
  const tracker = new DuplicateNodeTracker(clock, new Cell(emptyClusterState));
  t.strictSame(tracker.warnings(), []);
  tracker.record({ directory: "/copy", host: "n2" });
  await clock.advance(300_000);
  tracker.record({ directory: "/copy", host: "n2" });
  await clock.advance(500_000);
  t.match(tracker.warnings()[0]?.message, /copy of this node's data.*\/copy on n2/);
  t.equal(tracker.warnings().length, 1);
  await clock.advance(200_000);
  t.strictSame(tracker.warnings(), []);
});

t.test("the warning for a local copy ends when it is deleted", async (t) => {
  const copy = join(t.testdir({ "put on hold": {} }), "put on hold");
  const tracker = new DuplicateNodeTracker(new VirtualClock(), new Cell(emptyClusterState));
  tracker.record({ directory: copy, host: hostname() });
  t.equal(tracker.warnings().length, 1);
  rmSync(copy, { recursive: true });
  t.strictSame(tracker.warnings(), []);
  tracker.record({ directory: copy, host: hostname() });
  t.equal(
    tracker.warnings().length,
    1,
    "a copy that never existed here is on another host with the same name",
  );
});

t.test("the warning for a remote copy ends when its host joins as a new node", async (t) => {
  const state = new Cell(emptyClusterState);
  const admit = (name: string) => {
    const node = clusterNode(name);
    state.set({ ...state.get(), nodes: new Map(state.get().nodes).set(node.id, node) });
  };
  const tracker = new DuplicateNodeTracker(new VirtualClock(), state);
  tracker.record({ directory: "/var/lib/skein", host: "Spare.example" });
  admit("n2");
  t.equal(tracker.warnings().length, 1);
  admit("spare");
  t.strictSame(tracker.warnings(), []);
  tracker.record({ directory: "/copy", host: "spare" });
  t.equal(tracker.warnings().length, 1, "an existing member can start a copy too");
});
