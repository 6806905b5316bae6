import t, { type Test } from "tap";
import { NodeBackups } from "../../../src/features/backups/io/node-backups.ts";
import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import { defaultReplication as replication } from "../../../src/model/spec/storage/protection-spec.ts";
import { volumeBackups } from "../../../src/model/state/backups/volume-backups.ts";
import { putSecret } from "../../api/server/admission/fixture.ts";
import { web } from "../../scheduler/fake-cluster.ts";
import { trustClock } from "../../trusted-clock.ts";
import { createPoolFixture } from "../volumes/pool-fixture.ts";

/** Returns the failure that the cluster has recorded after a backup that could not finish. */
async function failBackup(t: Test, meanwhile?: "move" | "conversion") {
  const { a, b, world, settle, signal, convert, change, operation } = await createPoolFixture(t);
  if (meanwhile !== "conversion") convert();
  const backup = { ...defaultBackup, repository: "/repository", secret: "key" };
  world.submit(putSecret("key"));
  world.put({ ...world.state.services.get(web)?.spec, volumes: { data: { backup, replication } } });
  settle();
  const backups = new NodeBackups({
    ...a.context,
    local: a.local,
    fillVolume: a.fillVolume,
    voters: () => [],
    expiryClock: trustClock(a.context.clock),
    readSecret: async () => {
      if (meanwhile === "conversion") convert();
      if (meanwhile === "move") {
        change({ kind: "begin", request: { kind: "move", to: b.id } });
        change({ kind: "stop", operation: operation() });
      }
      throw new Error("cut short");
    },
  });
  await t.rejects(backups.backUp("data", { signal, report: () => undefined }), /cut short/);
  return volumeBackups(world.state)[0]?.status?.failure;
}

t.test("a backup that a move or conversion interrupts does not count as failed", async (t) => {
  t.equal(await failBackup(t, "move"), undefined);
  t.equal(await failBackup(t, "conversion"), undefined);
  t.match(await failBackup(t), { error: /cut short/ });
});
