import { writeFileSync } from "node:fs";
import t from "tap";
import { captureDatabases } from "../../../src/features/volumes/io/databases/capture-databases.ts";
import { volume } from "../../api/server/admission/fixture.ts";
import { template } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { createVolumeFixture } from "./volume-fixture.ts";

t.test("a database that tasks on other nodes write to is not copied in a pause", async (t) => {
  const driver = { name: "local", options: { type: "nfs", device: ":/data" } };
  const { a, signal } = await createVolumeFixture(t, {
    mode: { kind: "replicated", replicas: 3 },
    template: template({ mounts: [{ ...volume("data"), driver }] }),
  });
  const path = shortDirectory(t);
  writeFileSync(`${path}/PG_VERSION`, "17");
  await using held = new AsyncDisposableStack();
  const data = { name: "data", volume: "data", kind: "volume", parts: [{ path }] } as const;
  const captures = await captureDatabases(a.context, [data], { held, signal });
  t.match(captures.get("data")?.error?.message, /Tasks on other nodes write to it/);
});
