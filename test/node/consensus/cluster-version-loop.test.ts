import t from "tap";
import { Cell, silentLogger } from "../../../src/lib/index.ts";
import { stateBeforeBootstrap } from "../../../src/model/state/cluster-state.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { minClusterVersion } from "../../../src/model/state/fsm/upgrade-path.ts";
import {
  type Command,
  clusterVersionOf,
  maxClusterVersion,
  noObservations,
  type Observations,
} from "../../../src/model/state/index.ts";
import { startClusterVersionLoop } from "../../../src/node/consensus/cluster-version-loop.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterAtVersion } from "../../builders.ts";
import { reportEntry } from "../../model/state/reports.ts";

t.test("the leader raises the cluster version once every member supports it", async (t) => {
  const clock = new VirtualClock();
  const state = new Cell(stateBeforeBootstrap);
  const isLeader = new Cell(true);
  const observations = new Cell<Observations>(noObservations);
  const submitted: Command[] = [];
  const loop = startClusterVersionLoop({
    isLeader,
    state,
    observations,
    submit: async (command) => {
      submitted.push(command);
      const { state: next, outcome } = apply(state.get(), state.get().index + 1, command);
      state.set(next);
      return outcome;
    },
    clock,
    logger: silentLogger,
  });
  t.teardown(() => loop[Symbol.asyncDispose]());
  const upgraded = { rules: maxClusterVersion };

  await clock.advance(10_000);
  t.same(submitted, [], "the bootstrap, with the address range, comes first");
  state.set(clusterAtVersion(minClusterVersion, "n1", "n2", "n3"));
  const two = [reportEntry("n1", upgraded), reportEntry("n2", upgraded)];
  observations.set({ ...noObservations, reports: new Map(two) });
  await clock.advance(10_000);
  t.same(submitted, [], "the third node has no report");
  observations.set({ ...noObservations, reports: new Map([...two, reportEntry("n3")]) });
  await clock.advance(10_000);
  t.same(submitted, [], "the third node is too old to report a version");
  isLeader.set(false);
  observations.set({ ...noObservations, reports: new Map([...two, reportEntry("n3", upgraded)]) });
  await clock.advance(10_000);
  t.same(submitted, [], "only the leader proposes it");
  isLeader.set(true);
  await clock.advance(10_000);
  t.same(submitted, [{ kind: "raise_rules", rules: maxClusterVersion }], "once");
  t.equal(clusterVersionOf(state.get()), maxClusterVersion);
});
