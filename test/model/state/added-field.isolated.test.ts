// Adds fields to this process's schemas, as the next feature would, and changes nothing else.

import t from "tap";
import { z } from "zod";
import { assert } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceSpecSchema } from "../../../src/model/spec/service-spec.ts";
import { commandSchema } from "../../../src/model/state/fsm/command-codec.ts";
import { type Command, maxClusterVersion, storageOf } from "../../../src/model/state/index.ts";
import { storageRecordSchema } from "../../../src/model/state/volumes/storage-codec.ts";
import { serviceSpec, updateTasks } from "../../builders.ts";
import { hasWhole, matchWhole } from "../../match-whole.ts";
import { startSingleStore } from "../../node/consensus/single-store.ts";

const tasksSchema = commandSchema.options.find(({ shape }) => shape.kind.value === "update_tasks");
assert(tasksSchema !== undefined, "the scheduler's command has a schema");
// zod reads an object's shape when it first parses a value.
for (const { shape } of [serviceSpecSchema, storageRecordSchema, tasksSchema])
  Object.assign(shape, { added: z.string().optional() });

const added = { added: "value" };
const plain = serviceSpec();
const spec: ServiceSpec = { ...plain, ...added };
const olderVersions = Array.from({ length: maxClusterVersion - 1 }, (_, index) => index + 1);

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

t.test("an added field is refused at every older cluster version", async (t) => {
  for (const rules of olderVersions) {
    const { submit, signal, entries } = startSingleStore(rules);
    for (const { command, subject } of cases) {
      const message = `${subject} requires a newer version of Skein on every node. Upgrade first: n1 (version unknown).`;
      const outcome = await submit(command, { signal });
      t.strictSame(outcome, { kind: "rejected", code: "conflict", message }, `version ${rules}`);
    }
    t.equal(entries.length, 1, "the log has only the bootstrap");
  }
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
