import t from "tap";
import { nodeId } from "../../../../src/lib/index.ts";
import { defaultBackup } from "../../../../src/model/spec/storage/protection-defaults.ts";
import type { Command } from "../../../../src/model/state/index.ts";
import { serviceSpec, template } from "../../../builders.ts";
import { AdmissionFixture, down, put, putSecret, volume } from "./fixture.ts";

const deployed = { ...defaultBackup, repository: "/mnt/backup", secret: "offsite" };
const db = (backup = deployed, fields: Parameters<typeof template>[0] = {}, source = "shop_data") =>
  put(
    serviceSpec({
      template: template({ mounts: [volume(source)], ...fields }),
      volumes: { [source]: { backup } },
    }),
  );
const arrange = () => new AdmissionFixture().admin(putSecret("offsite"), db());

t.test("a deploy token may keep an admin's x-backup, but not add or change one", async (t) => {
  t.equal(arrange().commit(db(deployed, { image: "db:2" })), "");
  for (const command of [
    db({ ...deployed, repository: "/mnt/other" }),
    db({ ...deployed, keepMs: 3_600_000 }),
    db(deployed, {}, "shop_other"),
  ])
    t.match(arrange().commit(command), /^forbidden.*new or changed `x-backup`/);
});

t.test("a backup does not lend its secret to the namespace's containers", async (t) => {
  const values = [{ kind: "secret" as const, name: "offsite", version: 1, target: "/key" }];
  t.match(arrange().commit(db(deployed, { values })), /^forbidden.*secret offsite/);
});

t.test("a deploy token may use only its volume's own repository", async (t) => {
  const params = { volume: "shop_data" };
  for (const body of [{ from: "/mnt/other" }, { secret: "offsite" }, { credentials: "" }])
    t.match(await arrange().request("restoreVolumeBackup", { params, body }), /Only an admin/);
  t.match(
    await arrange().request("backupVolume", { params, body: { init: true } }),
    /Only an admin/,
  );
});

t.test(
  "a deploy token may neither read nor change the secret of the cluster's backup",
  async (t) => {
    const spec = { ...deployed, secret: "shop_key" };
    const configure = {
      kind: "update_cluster_backup",
      change: { kind: "configure", spec },
    } as const;
    const values = [{ kind: "secret" as const, name: spec.secret, version: 1, target: "/key" }];
    const stored = () => arrange().admin(putSecret(spec.secret));
    t.equal(stored().commit(db(deployed, { values })), "");
    for (const command of [db(deployed, { values }), putSecret(spec.secret)])
      t.match(stored().admin(configure).commit(command), /^forbidden.*the cluster's/);
  },
);

t.test("a deploy token may restore only its own volumes, under its own names", async (t) => {
  for (const [volume, as, refusal] of [
    ["blog_data", "shop_copy", /not for the volume blog_data/],
    ["shop_data", "blog_copy", /not for the volume blog_copy/],
    ["shop_data", "skein-pool-a", /is a pool/],
  ] as const) {
    const params = { volume, snapshot: "1" };
    t.match(await arrange().request("restoreVolumeBackup", { params, body: { as } }), refusal);
    t.match(
      await arrange().request("copySnapshot", { params, body: { volume: as, node: "n1" } }),
      refusal,
    );
  }
});

const own = { ...deployed, secret: "shop_key" };
const writeData = { kind: "adopt_storage", name: "shop_data", nodeId: nodeId("n1") } as const;
const afterDown = (backup: typeof deployed) =>
  new AdmissionFixture().admin(putSecret(backup.secret), db(backup), writeData, down("shop"));

t.test("a deploy token may add, remove and restore x-backup to its own repository", async (t) => {
  const repository = { kind: "repository", name: own.repository } as const;
  const approve = (namespace: string): Command => ({
    kind: "set_owners",
    owners: [{ ...repository, namespace }],
  });
  const cluster = new AdmissionFixture().admin(putSecret(own.secret), putSecret("offsite"));
  const unapproved = /^forbidden.*new or changed `x-backup`/;
  t.match(cluster.commit(approve("shop")), /^forbidden/);
  t.match(cluster.admin(approve("blog")).commit(db(own)), unapproved);
  cluster.admin(approve("shop"));
  const plain = put(serviceSpec({ template: template({ mounts: [volume("shop_data")] }) }));
  for (const command of [db(own), plain, db(own)]) t.equal(cluster.commit(command), "");
  t.match(cluster.commit(db({ ...own, repository: "/mnt/backup/../other" })), unapproved);
  t.match(cluster.commit(db(deployed)), /^forbidden.*secret offsite/);
  cluster.admin(plain, { kind: "release_owner", resource: repository });
  t.match(cluster.commit(db(own)), unapproved);
});

t.test("after down, a deploy token may repeat a volume's x-backup, and no more", async (t) => {
  t.equal(afterDown(deployed).commit(db()), "");
  t.match(afterDown(deployed).commit(db(deployed, {}, "shop_other")), /^forbidden/);
});

t.test("a secret that outlives its services can be rotated, but not read", async (t) => {
  const values = [{ kind: "secret" as const, name: own.secret, version: 1, target: "/key" }];
  const reader = put(serviceSpec({ name: "reader", template: template({ values }) }));
  const cluster = afterDown(own);
  t.match(cluster.commit(reader), /^forbidden.*shop_key of a volume's backups/);
  t.equal(cluster.commit({ ...putSecret(own.secret), version: 2 } as Command), "");
});

t.test("a deploy token may adjust the cluster's backup only for its own data", async (t) => {
  const optOut = (source: string) =>
    put(
      serviceSpec({
        template: template({ mounts: [volume(source)] }),
        volumes: { [source]: { coverage: { isOff: true } } },
      }),
    );
  t.equal(new AdmissionFixture().commit(optOut("shop_data")), "");
  t.match(new AdmissionFixture().commit(optOut("blog_data")), /^forbidden/);
  for (const route of ["listVolumeBackups", "restoreVolumeBackup"] as const) {
    const request = (volume: string) => arrange().request(route, { params: { volume }, body: {} });
    t.match(await request("blog/db"), /not for "blog"/);
    t.match(await request("/srv/shop/data"), /is a host path/);
  }
});
