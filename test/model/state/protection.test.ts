import t from "tap";
import { exportStorageRecords } from "../../../src/automation/cluster-backup/storage-backup.ts";
import { nodeId, serviceKey } from "../../../src/lib/index.ts";
import type { ServiceSpec, VolumeSettings } from "../../../src/model/spec/service-spec.ts";
import {
  defaultBackup,
  defaultReplication,
} from "../../../src/model/spec/storage/protection-defaults.ts";
import { backupSecretsOn } from "../../../src/model/state/backups/volume-backups.ts";
import { type Command, findStoredValue } from "../../../src/model/state/index.ts";
import { groupsOf } from "../../../src/model/state/replication/groups.ts";
import { withUndeclaredProtection } from "../../../src/model/state/volumes/recorded-settings.ts";
import {
  AdmissionFixture,
  down,
  put,
  putSecret,
  volume,
} from "../../api/server/admission/fixture.ts";
import { serviceSpec, template, updateTasks, upgrade } from "../../builders.ts";
import { withPool } from "../../features/services/pool.ts";

const n1 = nodeId("n1");
const db = serviceKey("shop", "db");
const secret = { kind: "secret", name: "shop_key" } as const;
const backup = { ...defaultBackup, repository: "/mnt/backup", secret: secret.name };
const replication = { ...defaultReplication, copies: { ...defaultReplication.copies, count: 2 } };
const both = { replication, backup };

const storeSecret = { ...putSecret(secret.name), goesWithUsers: true } as Command;
const writeData: Command = { kind: "adopt_storage", name: "shop_data", nodeId: n1 };
const rollBack: Command = { kind: "roll_back_service", service: db, revision: 1, nowMs: 2 };
const removeDb: Command = { kind: "remove_services", services: [db] };
const endRelease = updateTasks({ releases: { done: [db], failures: [], atMs: 3 } });
const unprotect: Command = { kind: "unprotect_storage", name: "shop_data" };

function spec(settings?: VolumeSettings, fields: Partial<ServiceSpec> = {}, source = "shop_data") {
  return serviceSpec({
    name: "db",
    mode: { kind: "replicated", replicas: 1 },
    template: template({ mounts: [volume(source)] }),
    ...(settings && { volumes: { [source]: settings } }),
    ...fields,
  });
}

function deployed(clusterVersion?: number) {
  return new AdmissionFixture(["shop"], clusterVersion).admin(
    storeSecret,
    put(spec(both)),
    writeData,
  );
}

function outcome({ state }: AdmissionFixture) {
  return {
    protection: state.storage?.get("shop_data")?.protection,
    hasSecret: findStoredValue(state, secret) !== undefined,
  };
}

const kept = { protection: both, hasSecret: true };
const ended = { protection: undefined, hasSecret: false };
const reader = spec(undefined, { name: "reader" });
const switchVolume = put(spec(undefined, {}, "shop_new"));

const keeping: Record<string, readonly Command[]> = {
  down: [down("shop")],
  "scaling to zero": [{ kind: "scale_service", service: db, replicas: 0, nowMs: 2 }],
  "a rename": [{ ...put(spec(both, { name: "pg" })), remove: [db] } as Command],
  "a switch to another volume": [switchVolume],
  "the rollback of a switch": [switchVolume, rollBack],
  "a one-off job": [removeDb, put({ ...reader, removedAtEnd: true })],
  "skein run": [removeDb, { ...put(reader), onlyNew: true } as Command],
  "a mount by another namespace": [removeDb, put({ ...reader, namespace: "blog" })],
  "an external mount": [removeDb, put(spec({ isExternal: true }))],
  "making the volume external": [put(spec({ isExternal: true }))],
  "an update of a service that never declared it": [
    put(reader),
    removeDb,
    put({ ...reader, labels: { version: "2" } }),
  ],
  "a reset": [{ kind: "reset_storage", name: "shop_data", nodes: [n1] }, removeDb],
};
for (const [operation, commands] of Object.entries(keeping))
  t.test(`protection and its secret survive ${operation}`, async (t) => {
    t.strictSame(outcome(deployed().admin(...commands)), kept);
  });

const ending: Record<string, readonly Command[]> = {
  "a deploy without the keys": [put(spec())],
  "such a deploy after down": [down("shop"), put(spec())],
  "such a deploy after a rollback": [switchVolume, rollBack, put(spec()), endRelease],
  "volume unprotect": [down("shop"), unprotect],
  "the volume's deletion": [
    down("shop"),
    { kind: "forget_volume", volume: "shop_data", nodeId: n1 },
  ],
};
for (const [operation, commands] of Object.entries(ending))
  t.test(`protection and its secret end with ${operation}`, async (t) => {
    t.strictSame(outcome(deployed().admin(...commands)), ended);
  });

t.test("a volume that never had data does not keep the secret", async (t) => {
  const cluster = new AdmissionFixture().admin(storeSecret, put(spec(both)), down("shop"));
  t.strictSame(outcome(cluster), ended);
});

t.test("a rollback puts the settings back into the spec", async (t) => {
  const { state } = deployed().admin(put(spec(both, {}, "shop_new")), rollBack);
  t.strictSame(state.services.get(db)?.spec, spec(both));
});

t.test("a project's rollback puts the settings back into the spec", async (t) => {
  const switched = spec(both, {}, "shop_new");
  const { state } = deployed().admin(put(switched), {
    kind: "put_services",
    specs: [{ ...switched, template: spec().template }],
    release: { source: 1, revisions: { db: 1 } },
    nowMs: 2,
  });
  t.strictSame(state.services.get(db)?.spec, spec(both));
});

t.test("an export has the settings that only the record still has", async (t) => {
  const { state } = deployed().admin(put(reader), removeDb);
  t.strictSame(withUndeclaredProtection(state, reader).volumes, { shop_data: both });
});

t.test("the repository of a renamed service applies once its predecessor is gone", async (t) => {
  const moved = { replication, backup: { ...backup, repository: "/mnt/other" } };
  const cluster = deployed().admin(put(spec(moved, { name: "pg" })), removeDb);
  t.strictSame(outcome(cluster).protection, moved);
});

t.test("without a service, the secret reaches the node and cannot be removed", async (t) => {
  const cluster = deployed().admin(down("shop"));
  t.same(backupSecretsOn(cluster.state, n1), [secret.name]);
  t.match(cluster.commit({ kind: "remove_value", value: secret }), /backups of volume shop_data/);
});

t.test("volume unprotect is refused while a service declares the settings", async (t) => {
  t.match(deployed().commit(unprotect), /^conflict: A service still declares/);
});

t.test("a restore brings back the protection, from the record or an older spec", async (t) => {
  const restore = ({ state }: AdmissionFixture) => {
    const command = { kind: "restore_storage", records: exportStorageRecords(state) } as Command;
    return new AdmissionFixture().admin(storeSecret, command);
  };
  t.strictSame(outcome(restore(deployed().admin(down("shop")))), kept);
  t.strictSame(outcome(restore(deployed(7)).admin(put(spec(both)), down("shop"))), kept);
});

t.test("a change of a templated volume also applies to a slot that was scaled down", async (t) => {
  const perSlot = (settings: VolumeSettings) => put(spec(settings, {}, "shop_{{.Task.Slot}}"));
  const locations = [{ slot: 3, nodeId: n1, nodeName: "n1", users: [], hasData: true }];
  const third = {
    name: "shop_3",
    kind: "volume",
    namespace: "shop",
    protection: both,
    locations,
  } as const;
  const cluster = new AdmissionFixture().admin(perSlot(both), {
    kind: "restore_storage",
    records: [third],
  });
  t.strictSame(cluster.admin(perSlot({ backup })).state.storage?.get("shop_3")?.protection, {
    backup,
  });
});

t.test("the raise keeps the copies of a project that is down", async (t) => {
  const cluster = deployed(7).admin(down("shop"));
  const pooled = withPool(cluster.state, "shop", "shop_data");
  const groups = [...groupsOf(pooled)].map(
    ([id, group]) => [id, { ...group, policy: replication }] as const,
  );
  cluster.state = { ...pooled, volumeGroups: new Map(groups) };
  t.strictSame(outcome(cluster.admin(...upgrade)).protection, {
    replication,
  });
});
