// Adds fields to this process's schemas, as the next feature would, and changes nothing else.

import t from "tap";
import { z } from "zod";
import { assert } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceSpecSchema } from "../../../src/model/spec/service-spec.ts";
import { commandSchema } from "../../../src/model/state/fsm/command-codec.ts";
import {
  type Command,
  checkVersionGates,
  maxClusterVersion,
  noObservations,
  storageOf,
} from "../../../src/model/state/index.ts";
import { storageRecordSchema } from "../../../src/model/state/volumes/storage-codec.ts";
import { clusterOf, serviceSpec, updateTasks } from "../../builders.ts";
import { hasWhole, matchWhole } from "../../match-whole.ts";
import { startSingleStore } from "../../node/consensus/single-store.ts";
import { reportEntry } from "./reports.ts";

const tasksSchema = commandSchema.options.find(({ shape }) => shape.kind.value === "update_tasks");
assert(tasksSchema !== undefined, "the scheduler's command has a schema");
// zod reads an object's shape when it first parses a value.
for (const { shape } of [serviceSpecSchema, storageRecordSchema, tasksSchema])
  Object.assign(shape, { added: z.string().optional() });

const added = { added: "value" };
const plain = serviceSpec();
const spec: ServiceSpec = { ...plain, ...added };

const cases: readonly { command: Command; subject: string }[] = [
  {
    command: { kind: "put_services", specs: [spec], nowMs: 0 },
    subject: "The setting `added` of web",
  },
  // The leader's controllers propose such a command, without an author.
  {
    command: { ...updateTasks(), ...added },
    subject: "The field `added` of the command `update_tasks`",
  },
];

t.test("an added field is refused during an upgrade", async (t) => {
  const { submit, signal, entries } = startSingleStore(maxClusterVersion - 1);
  for (const { command, subject } of cases) {
    const message = `${subject} requires a newer version of Skein on every node. Upgrade first: n1 (version unknown).`;
    const outcome = await submit(command, { signal });
    t.strictSame(outcome, { kind: "rejected", code: "conflict", message });
  }
  t.equal(entries.length, 1, "the log has only the bootstrap");
});

t.test("the refusal names the nodes to upgrade, until the version is raised", async (t) => {
  const state = { ...clusterOf("n1", "n2"), rules: maxClusterVersion - 1 };
  const check = (rules: number) => {
    const reports = new Map([
      reportEntry("n1", { rules: maxClusterVersion }),
      reportEntry("n2", { rules, skeinVersion: "0.5.0" }),
    ]);
    const observations = { ...noObservations, reports };
    return checkVersionGates(
      { kind: "put_services", specs: [spec], nowMs: 0 },
      { state, observations },
    );
  };
  t.match(check(maxClusterVersion - 1), /\. Upgrade first: n2 \(0\.5\.0\)\.$/);
  t.match(check(maxClusterVersion), /\. All nodes have just been upgraded: try again\.$/);
});

t.test("an added field is accepted at the newest cluster version", async (t) => {
  const { submit, signal, store } = startSingleStore(maxClusterVersion);
  for (const { command } of cases) t.has(await submit(command, { signal }), { kind: "accepted" });
  hasWhole(t, [...store.state.get().services.values()], [{ spec: added }]);
});

t.test("a field that no schema has is not taken for a newer one", async (t) => {
  const { submit, signal } = startSingleStore(maxClusterVersion - 1);
  const command = { ...updateTasks(), droppedByAll: true };
  t.has(await submit(command, { signal }), { kind: "accepted" });
});

t.test("a restore during an upgrade leaves out an added field, and says so", async (t) => {
  const location = { slot: 1, nodeId: "gone", nodeName: "old", users: [], hasData: true };
  const record = { name: "shop_data", kind: "volume", locations: [location], ...added };
  const { store, restoreStorage } = startSingleStore(maxClusterVersion - 1);
  const { warnings } = await restoreStorage({ records: [record] });
  matchWhole(t, warnings, [/`.*added` .*requires .* so shop_data is restored without it/]);
  t.equal(storageOf(store.state.get()).get("shop_data")?.locations.length, 1);
  const again = await restoreStorage({ records: [record] });
  t.equal(again.warnings, undefined, "a volume that has a record loses nothing");
  const upgraded = await startSingleStore(maxClusterVersion).restoreStorage({ records: [record] });
  t.equal(upgraded.warnings, undefined, "nothing is left out after the upgrade");
});
