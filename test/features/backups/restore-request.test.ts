import t from "tap";
import type { RouteRequest } from "../../../src/api/server/handler.ts";
import type { BackupContext } from "../../../src/features/backups/io/backup-peers.ts";
import { restoreBackup } from "../../../src/features/backups/io/backup-requests.ts";
import { createVolumeFixture } from "../volumes/volume-fixture.ts";

t.test("a restore refuses present data, and a new name that another node has", async (t) => {
  const { a, b, signal } = await createVolumeFixture(t);
  await b.store.create({ name: "other" }, { signal });
  const restore = (as?: string) => {
    const request = {
      params: { volume: "data" },
      body: { from: "/mnt", secret: "key", as },
      signal,
    };
    return restoreBackup(
      a.context as BackupContext,
      request as RouteRequest<"restoreVolumeBackup">,
    ).next();
  };
  await t.rejects(restore(), /has data/);
  await t.rejects(restore("other"), /other already exists/);
});
