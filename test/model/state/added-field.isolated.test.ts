// Adds fields to this process's schemas, as the next feature would, and changes nothing else.

import t from "tap";
import { z } from "zod";
import { userAgent } from "../../../src/api/contract/http.ts";
import { findLegacyRelease } from "../../../src/api/server/legacy-release.ts";
import {
  parseBackup,
  serializeBackup,
} from "../../../src/features/cluster-backup/io/state/backup-format.ts";
import { backupHandlers } from "../../../src/features/services/backup-handlers.ts";
import { adaptToDaemon } from "../../../src/features/services/io/deploy/adapt-to-daemon.ts";
import { keepUnknownProtection } from "../../../src/features/services/legacy-protection.ts";
import { specForRelease } from "../../../src/features/services/legacy-views.ts";
import { assert } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { frozenRelease, frozenReleases } from "../../../src/model/spec/releases/frozen-releases.ts";
import { serviceSpecSchema } from "../../../src/model/spec/service-spec.ts";
import { backupSpec } from "../../../src/model/spec/storage/protection-spec.ts";
import { commandSchema } from "../../../src/model/state/fsm/command-codec.ts";
import { type Command, maxClusterVersion } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, updateTasks } from "../../builders.ts";
import { servicesWithVolume } from "../../features/cluster-backup/newer-content.ts";
import { emptyBackup } from "../../features/cluster-backup/scripted-api.ts";
import { sessionOfDaemon } from "../../features/services/older-daemon.ts";
import { hasWhole } from "../../match-whole.ts";
import { startSingleStore } from "../../node/consensus/single-store.ts";

const tasksSchema = commandSchema.options.find(({ shape }) => shape.kind.value === "update_tasks");
assert(tasksSchema !== undefined, "the scheduler's command has a schema");
// zod reads an object's shape when it first parses a value.
for (const { shape } of [serviceSpecSchema, backupSpec, tasksSchema])
  Object.assign(shape, { added: z.string().optional() });

const added = { added: "value" };
const plain = serviceSpec();
const spec: ServiceSpec = { ...plain, ...added };
const fourth = frozenRelease("0.4");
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
  const { submit, signal } = startSingleStore(fourth.clusterVersion);
  const command = { ...updateTasks(), droppedByAll: true };
  t.has(await submit(command, { signal }), { kind: "accepted" });
});

t.test("a backup with an added field gets a format that no frozen release accepts", async (t) => {
  const text = serializeBackup({ ...emptyBackup, services: [spec] });
  const { skeinBackup } = JSON.parse(text);
  for (const { name, backupFormat } of frozenReleases)
    t.ok(skeinBackup > backupFormat, `format ${skeinBackup} is above that of ${name}`);
  t.strictSame(parseBackup(Buffer.from(text), "backup.json").services, [spec]);
});

t.test("a client of 0.4 is not sent an added field, and cannot back up without it", async (t) => {
  t.equal(findLegacyRelease("skein/0.4"), fourth);
  t.equal(findLegacyRelease(userAgent), undefined);
  t.strictSame(specForRelease(spec, fourth), plain);
  const backup = { ...emptyBackup, services: [spec] };
  t.throws(() => backupHandlers.backup.forLegacyClient?.(backup, fourth), {
    message: /web has settings that Skein 0\.4 cannot read/,
  });
});

t.test("an older client cannot back up without a setting of the cluster itself", async (t) => {
  const backUp = (settings: object, release: string) =>
    backupHandlers.backup.forLegacyClient?.(
      { ...emptyBackup, ...settings },
      frozenRelease(release),
    );
  const quotas = { shop: { tasks: 3 } };
  const port = { kind: "port", name: "5432/tcp", namespace: null };
  const readable = { quotas, maxVoters: 3, owners: [port], restrictedNamespaces: ["shop"] };
  for (const { name } of frozenReleases) {
    t.ok(backUp({ ...readable, hasAutomations: true }, name), `${name} can back up what it knows`);
  }
  t.throws(() => backUp({ quotas: { shop: { ...quotas.shop, ...added } } }, "0.4"), {
    message: /has the setting `quotas.shop.added` that Skein 0\.4 cannot read/,
  });
  t.throws(() => backUp({ owners: [{ ...port, isExplicit: true }] }, "0.3"), {
    message: /has the setting `owners.isExplicit` that Skein 0\.3 cannot read/,
  });
});

t.test("a deploy by a client of 0.4 keeps an added backup setting, and only that", async (t) => {
  const [sent] = servicesWithVolume("x-backup: {to: /b, secret: s}");
  const [thinned] = servicesWithVolume("x-backup: {to: /b, secret: s, keep: '2d,daily=14'}");
  assert(sent !== undefined && thinned !== undefined, "each file has a service");
  Object.assign(thinned.volumes?.["shop_data"]?.backup ?? {}, added);
  const state = applyAll([{ kind: "put_services", specs: [thinned], nowMs: 0 }], clusterOf("n1"));
  t.strictSame(keepUnknownProtection(state, sent, fourth).volumes, {
    shop_data: { backup: { ...sent.volumes?.["shop_data"]?.backup, ...added } },
  });
});

t.test("this client does not send an added field to a daemon of 0.4", async (t) => {
  await t.rejects(adaptToDaemon(sessionOfDaemon("0.4.1"), [spec]), {
    message: /^The setting `added` of web is not supported: .* runs Skein 0\.4\.1\./,
  });
});
