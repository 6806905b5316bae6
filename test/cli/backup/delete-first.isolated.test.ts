// A restore that has no room beside the present data.

import { cpSync } from "node:fs";
import t, { type Test } from "tap";
import type { Session } from "../../../src/cli/session/session.ts";
import { findReadBlocker } from "../../../src/features/volumes/io/volume-locks.ts";
import { options } from "../../features/backups/backed-up-node.ts";
import { limitFreeSpace } from "../../features/backups/free-space.ts";
import { killedAfter } from "./restored-cluster.ts";
import { startShop } from "./shop-with-uploads.ts";

const flags = { yes: true, deleteFirst: true };
const present = ["present", "present", "present"];

/** The scripted restic stores nothing, so a request for a backup copies the volume here. */
async function arrange(t: Test) {
  const shop = await startShop(t);
  const { client, context, addBackup, directoryOf, backupDirectoryOf, listHalted } = shop;
  const halted: string[][] = [];
  async function* stream(route: never, input: { params: { volume: string } }) {
    if (route !== "backupVolume")
      return yield* client.stream(route, input as never) as AsyncIterable<unknown>;
    const { volume } = input.params;
    const blocker = findReadBlocker(context, { volume, node: context.self });
    if (blocker !== undefined) throw new Error(blocker);
    halted.push(listHalted());
    const id = addBackup(volume, { rows: "" }, { database: undefined });
    cpSync(directoryOf(volume), backupDirectoryOf(id), { recursive: true });
    yield {
      step: "done",
      volume,
      node: "a",
      repository: shop.restic.address,
      backup: { id, volume },
    };
  }
  const saving = { client: { ...client, stream } as unknown as Session["client"] };
  return { ...shop, saving, halted };
}

t.test("the stopped data is backed up and deleted, and that backup undoes it", async (t) => {
  const shop = await arrange(t);
  const { restore, saving, contentOf, output, restic, directoryOf } = shop;
  shop.addProjectBackup("saved", { atMs: 1 });
  await restore("shop", flags, saving);
  t.strictSame(contentOf(), ["saved", "saved", ""]);
  t.ok(shop.halted.every((keys) => keys.includes("shop/db") && keys.includes("shop/web")));
  t.match(restic.callsOf("restore")[0], `--target=${directoryOf("shop_data")}/`, "in its place");
  t.strictSame([shop.world.state.replacedData, shop.listLeftovers("shop_data")], [undefined, []]);
  t.match(output.at(-1), /restore shop\/ --snapshot \d+ --delete-first\n/);
  await restore("shop", { ...flags, snapshot: shop.findUndoId() }, saving);
  t.strictSame(contentOf(), ["present", "present", ""]);
});

t.test("a failed restore downloads what it has deleted, and nothing else", async (t) => {
  const shop = await arrange(t);
  const { restore, saving, contentOf, restic } = shop;
  shop.addProjectBackup("damaged");
  await t.rejects(restore("shop", flags, saving), /was undone/);
  t.strictSame([contentOf(), shop.listHalted()], [present, []]);
  await t.rejects(restore("shop", flags, killedAfter(saving, "replacing")), /has not finished/);
  restic.on("snapshots", "exit 1");
  await restore("shop", { abort: true });
  t.strictSame([contentOf(), shop.listHalted()], [present, []]);
});

t.test(
  "a disk below its reserve stops no service, and still takes deleted data back",
  async (t) => {
    const shop = await arrange(t);
    const { restore, saving, contentOf, halted } = shop;
    shop.addProjectBackup("damaged");
    const disk = limitFreeSpace(t, 2 ** 20);
    await t.rejects(restore("shop", flags, saving), /must stay free/);
    t.strictSame([contentOf(), halted], [present, []]);
    disk.freeBytes = 2 ** 40;
    await t.rejects(restore("shop", flags, killedAfter(saving, "starting")), /has not finished/);
    disk.freeBytes = 2 ** 20;
    await restore("shop", { abort: true });
    t.strictSame([contentOf(), shop.listHalted()], [present, []]);
  },
);

t.test("nothing is deleted without its backup", async (t) => {
  const shop = await arrange(t);
  const { restore, client, contentOf, restic, world } = shop;
  shop.addProjectBackup("saved");
  shop.addBackup("shop_cache", { rows: "saved" });
  await t.rejects(restore("shop_cache", flags), /shop_cache, whose backups are off/);
  restic.on("backup", "exit 1");
  await t.rejects(restore("shop_data", flags), /was undone.*Correct the backups/);
  await t.rejects(restore("shop_data", flags, killedAfter(shop, "saving")), /has not finished/);
  const body = { attempt: world.state.restores?.[0]?.attempt ?? 0, phase: "replacing" } as const;
  const request = { params: { volume: "shop_data" }, body, signal: options.signal };
  await t.rejects(client.call("advanceRestore", request), /is not backed up yet/);
  t.strictSame([contentOf(), restic.callsOf("restore")], [present, []]);
});

t.test("an abort deletes nothing while the backup of the deleted data is unreadable", async (t) => {
  const shop = await arrange(t);
  const { restore, saving, contentOf, restic } = shop;
  shop.addProjectBackup("saved");
  await t.rejects(restore("shop", flags, killedAfter(saving, "starting")), /has not finished/);
  const restored = contentOf();
  restic.on("snapshots", "exit 1");
  await t.rejects(restore("shop", { abort: true }), /is only in backup .* cannot be read now/);
  t.strictSame(contentOf().slice(0, 2), restored.slice(0, 2));
});
