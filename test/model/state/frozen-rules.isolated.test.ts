// When the rules of an earlier release are used, and for how long they stay in memory.

import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import t from "tap";
import { z } from "zod";
import { chooseRules } from "../../../src/model/state/fsm/choose-rules.ts";
import { loadFrozenRules } from "../../../src/model/state/fsm/frozen/load.ts";
import { currentRules } from "../../../src/model/state/fsm/rules.ts";
import { minClusterVersion } from "../../../src/model/state/fsm/upgrade-path.ts";
import {
  ClusterStore,
  type Command,
  encodeCommand,
  maxClusterVersion,
  preview,
} from "../../../src/model/state/index.ts";
import { applyAll, bootstrap, clusterAtVersion, clusterOf } from "../../builders.ts";
import { put } from "./states.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc");

function append(store: ClusterStore, command: Command): void {
  store.apply({ index: store.state.get().index + 1, data: encodeCommand(command) });
}

const raise = { kind: "raise_rules", rules: maxClusterVersion } as const;

t.test("the source applies only its own version, from the entry that sets it", async (t) => {
  const previous = clusterAtVersion(minClusterVersion, "n1");
  t.equal(chooseRules(new ClusterStore().state.get(), bootstrap), currentRules);
  t.equal(chooseRules(previous, raise), currentRules);
  t.equal(chooseRules(clusterOf("n1"), put()), currentRules);
  for (let version = 1; version < maxClusterVersion; version += 1) {
    const state = clusterAtVersion(version, "n1");
    for (const command of [put(), undefined, { ...raise, rules: minClusterVersion }])
      t.equal(chooseRules(state, command), loadFrozenRules(version));
  }
});

t.test("a store and a preview of an earlier version call nothing of the source", async (t) => {
  const store = new ClusterStore();
  append(store, { ...bootstrap, rules: minClusterVersion });
  const { decodeEntry } = currentRules;
  const fail = () => {
    throw new Error("The source has applied an earlier release's entry.");
  };
  for (const name of ["apply", "applyEntry", "applyUnreadable"] as const)
    t.intercept(currentRules, name, { value: fail });
  // The next release may drop a field from its schemas, or a whole command.
  t.intercept(currentRules, "decodeEntry", { value: () => decodeEntry(new Uint8Array()) });
  const expected = preview(store.state.get(), put()).state;
  append(store, put());
  t.equal(expected.services.size, 1);
  t.strictSame(store.state.get(), expected);
  store.apply({ index: 3, data: Uint8Array.of(0xc1) });
  t.match(store.skipped.get(), { index: 3, count: 1 });
});

t.test("only the raise to this release's version asks for a snapshot", async (t) => {
  const store = new ClusterStore();
  const steps = [{ ...bootstrap, rules: 1 }, { ...raise, rules: minClusterVersion }, raise, put()];
  const wishes = steps.map((command) => {
    append(store, command);
    return store.wantsSnapshot;
  });
  t.strictSame(wishes, [false, false, true, true]);
  store.snapshot();
  append(store, raise);
  t.notOk(store.wantsSnapshot, "a rejected raise changes nothing");
});

t.test("frozen rules stay loaded while a store needs them, and no longer", async (t) => {
  const upgraded = new ClusterStore();
  append(upgraded, bootstrap);
  for (const leave of [
    (store: ClusterStore) => append(store, raise),
    (store: ClusterStore) => store.restore(upgraded.snapshot(), 9),
  ]) {
    const store = new ClusterStore();
    append(store, { ...bootstrap, rules: minClusterVersion });
    append(store, put());
    const rules = new WeakRef(loadFrozenRules(minClusterVersion).apply);
    const isLoaded = async () => {
      // A weak reference holds its target until the end of the turn.
      await setImmediate();
      collectGarbage();
      return rules.deref() !== undefined;
    };
    t.ok(await isLoaded());
    leave(store);
    t.notOk(await isLoaded());
  }
});

t.test("frozen rules edit a large map as the source does, so it stays in chunks", async (t) => {
  const deploys = Array.from({ length: 130 }, (_, i) => put({ name: `web${i}` }));
  const [frozen, current] = [minClusterVersion, maxClusterVersion].map(
    (version) => applyAll(deploys, clusterAtVersion(version, "n1")).services.constructor,
  );
  t.not(current, Map);
  t.equal(frozen, current);
});

t.test("the settings of the program's zod do not reach frozen rules", async (t) => {
  z.config({ customError: () => "changed" });
  t.teardown(() => void z.config({ customError: undefined }));
  const data = encodeCommand({ kind: "set_max_voters", maxVoters: "many" as never });
  t.match(currentRules.describeUndecodable(data), "changed");
  t.notMatch(loadFrozenRules(minClusterVersion).describeUndecodable(data), "changed");
});
