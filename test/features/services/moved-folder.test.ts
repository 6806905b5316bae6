// A local folder that moves must not separate a service from what it has written there.

import { join } from "node:path";
import t, { type Test } from "tap";
import { planSyncMounts, withSyncMounts } from "../../../src/client/deploy/file-sync/sync-plan.ts";
import { assert, nodeId, serviceKey } from "../../../src/lib/index.ts";
import { parseValid } from "../../compose/parse.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { writeFiles } from "../file-sync/files.ts";
import { KubeHarness } from "../kubernetes/harness.ts";

const key = serviceKey("shop", "app");

async function arrange(t: Test) {
  const api = await KubeHarness.start();
  t.teardown(() => api[Symbol.asyncDispose]());
  const { cluster } = api;
  const home = shortDirectory(t);
  const files = ["old/.gitkeep", "new/.gitkeep", "site/a", "pages/a", "a.conf", "b.conf"];
  const project = writeFiles(
    join(home, "shop"),
    Object.fromEntries(files.map((path) => [path, "x"])),
  );
  let name = "app";
  return {
    cluster,
    rename() {
      name = "renamed";
    },
    /** Returns the refusal. */
    async deploy(...volumes: readonly string[]) {
      const app = { image: "app:1", volumes };
      const manifest = parseValid(JSON.stringify({ name: "shop", services: { [name]: app } }));
      const mounts = planSyncMounts(manifest, { project, home }, { mounts: [], volumes: [] });
      const specs = manifest.services.map((spec) => withSyncMounts(spec, mounts));
      const remove = name !== "app" && cluster.state.services.has(key) ? [key] : [];
      const command = { kind: "put_services", specs, remove, nowMs: cluster.now } as const;
      api.sync();
      const options = { author: "admin", signal: api.deps.signal };
      const { refusal } = await api.deps.deployGate.preview([command], options);
      if (refusal === undefined) cluster.submit(command);
      cluster.run(20_000, undefined, 1_000);
      return refusal?.message;
    },
    writeToFolder() {
      const [task] = cluster.running(key);
      const volume = cluster.state.services.get(key)?.spec.template.mounts[0]?.source;
      assert(task && volume, "the service runs");
      cluster.submit({ kind: "bind_volume", taskId: task.id, volume });
    },
    down() {
      cluster.submit({ kind: "remove_services", services: [key] });
      cluster.run(20_000, undefined, 1_000);
    },
  };
}

for (const isDown of [false, true]) {
  t.test(
    `a moved folder is refused ${isDown ? "after down" : "while its service runs"}, until its data is copied`,
    async (t) => {
      const { cluster, deploy, down } = await arrange(t);
      await deploy("./old:/data");
      if (isDown) down();
      const refusal = (await deploy("./new:/data")) ?? "";
      t.match(
        refusal,
        /written to \/data are in volume shop_old-\w+, and \.\/new gets a new volume/,
      );
      const [, volume = "", node = ""] = /volume import (\S+) - --node (\S+)/.exec(refusal) ?? [];
      const home = nodeId(node);
      const lock = { id: "1", holder: home, volumes: [volume], nodes: [home], purpose: "filled" };
      cluster.submit({ kind: "lock_volumes", lock });
      cluster.submit({ kind: "unlock_volumes", id: "1", home });
      t.equal(await deploy("./new:/data"), undefined);
      t.equal(await deploy("./old:/data"), undefined, "the old folder still has its data");
    },
  );
}

t.test("a moved folder is refused when its service is renamed too", async (t) => {
  const { deploy, rename } = await arrange(t);
  await deploy("./old:/data");
  rename();
  t.match(
    await deploy("./new:/data"),
    /shop\/renamed would start without its data: the files that shop\/app has.*`skein stop shop\/app`/s,
  );
  t.equal(await deploy("./new:/data", "./old:/old"), undefined);
});

t.test("a service that keeps the old folder elsewhere may start without its data", async (t) => {
  const { deploy, down } = await arrange(t);
  await deploy("./old:/data");
  t.equal(await deploy("./pages:/data", "./old:/old"), undefined);
  t.equal(await deploy("./pages:/data"), undefined);
  down();
  t.equal(await deploy("./pages:/data"), undefined, "an unchanged file deploys after down");
});

t.test("synced files count as data once the service has written to their folder", async (t) => {
  const { deploy, writeToFolder } = await arrange(t);
  await deploy("./site:/data");
  t.equal(await deploy("./pages:/data"), undefined);
  writeToFolder();
  t.match(await deploy("./site:/data"), "would start without its data");
});

t.test("a configuration file may be replaced, even if its program has rewritten it", async (t) => {
  const { deploy, writeToFolder } = await arrange(t);
  await deploy("./a.conf:/app.conf");
  writeToFolder();
  t.equal(await deploy("./b.conf:/app.conf"), undefined);
});
