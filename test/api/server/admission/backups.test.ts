import t from "tap";
import { defaultBackup } from "../../../../src/model/spec/storage/protection-defaults.ts";
import { serviceSpec, template } from "../../../builders.ts";
import { AdmissionFixture, put, putSecret, volume } from "./fixture.ts";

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
