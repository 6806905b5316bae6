// The data that a restore has replaced: how it comes back, and when it is deleted.

import { appendFileSync, readdirSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import t from "tap";
import { removeSnapshot } from "../../../src/cli/commands/storage/replication/snapshots.ts";
import { ReplacedDataExpiry } from "../../../src/features/backups/io/expire-replaced-data.ts";
import {
  listReplacedData,
  replacedDataKeptMs,
} from "../../../src/model/state/backups/replaced-data.ts";
import { options } from "../../features/backups/backed-up-node.ts";
import { actingAfter, killedAfter, writeFiles } from "./restored-cluster.ts";
import { startShop } from "./shop-with-uploads.ts";

type Shop = Awaited<ReturnType<typeof startShop>>;

const yes = { yes: true, detach: true };
const present = ["present", "present", "present"];
const saved = ["saved", "saved", ""];

const listBeside = (shop: Shop, volume: string) =>
  readdirSync(dirname(shop.directoryOf(volume))).filter((name) => name !== "_data");

/** Runs the node's expiry as if this much more time had passed. */
function expire({ context, world }: Shop, laterMs = 0) {
  const expiryClock = { ...context.expiryClock, now: () => world.now + laterMs };
  return new ReplacedDataExpiry({ ...context, expiryClock }).run(options);
}

t.test("the printed command undoes a restore, and that is undone in turn", async (t) => {
  const shop = await startShop(t);
  const { restore, contentOf, findUndoId, directoryOf, restic } = shop;
  shop.addProjectBackup("saved");
  await restore("shop", yes);
  appendFileSync(`${directoryOf("shop_data")}/rows`, " and more");
  const snapshot = findUndoId();
  restic.on("snapshots", "exit 1");
  await t.rejects(restore("shop/", { snapshot }), /add --replace or --yes/);
  await t.rejects(
    restore("shop/", { ...yes, snapshot, node: "a" }),
    /only return to its own place/,
  );
  await restore("shop/", { ...yes, snapshot });
  t.strictSame(contentOf(), present, "it needs no repository");
  t.strictSame(shop.listLeftovers("shop_data"), []);
  appendFileSync(`${directoryOf("shop_data")}/rows`, " and other");
  await restore("shop/", { ...yes, snapshot: findUndoId() });
  t.strictSame(contentOf(), ["saved and more", "saved", ""]);
  await restore("shop_data", { ...yes, snapshot: findUndoId() });
  t.strictSame(contentOf(), ["present and other", "saved", ""], "one volume comes back alone");
  t.strictSame(shop.listHalted(), []);
});

t.test("plain files and the volumes of a project that is down are kept too", async (t) => {
  const shop = await startShop(t);
  shop.addProjectBackup("saved");
  await shop.context.submit({ kind: "remove_namespace", namespace: "shop" }, options);
  for (const volume of ["shop_uploads", "shop_data"]) {
    await shop.restore(volume, yes);
    t.equal(shop.rowsOf(volume), "saved");
    await shop.restore(volume, { ...yes, snapshot: shop.findUndoId() });
    t.equal(shop.rowsOf(volume), "present");
  }
});

t.test("an interrupted undo is continued or aborted, and loses neither side", async (t) => {
  const shop = await startShop(t);
  const { restore, contentOf, findUndoId } = shop;
  shop.addProjectBackup("saved");
  await restore("shop", yes);
  let [now, kept] = [saved, present];
  for (const step of ["replace", "migrating"]) {
    const undo = { yes: true, snapshot: findUndoId() };
    await t.rejects(restore("shop", undo, killedAfter(shop, step)));
    await t.rejects(restore("shop", { abort: true }, killedAfter(shop, "revert")));
    await restore("shop", { abort: true });
    t.strictSame(contentOf(), now, `aborted after ${step}`);
    await t.rejects(restore("shop", undo, killedAfter(shop, step)));
    shop.restartDaemon();
    await restore("shop", undo);
    t.strictSame(contentOf(), kept, `continued after ${step}`);
    [now, kept] = [kept, now];
  }
});

t.test("replaced data on which the database does not start stays kept", async (t) => {
  const shop = await startShop(t);
  shop.addProjectBackup("saved");
  writeFiles(shop.directoryOf("shop_data"), { rows: "damaged" });
  await shop.restore("shop_data", yes);
  const snapshot = shop.findUndoId();
  await t.rejects(shop.restore("shop_data", { yes: true, snapshot }), /is still kept/);
  t.equal(shop.rowsOf("shop_data"), "saved");
  t.strictSame(listBeside(shop, "shop_data"), [`.skein-replaced-${snapshot}-_data`]);
});

t.test("replaced data is deleted when its time is up, and not before", async (t) => {
  const shop = await startShop(t);
  shop.addProjectBackup("saved");
  await shop.restore("shop_uploads", yes);
  await expire(shop, replacedDataKeptMs - 86_400_000);
  t.equal(listBeside(shop, "shop_uploads").length, 1);
  await expire(shop, replacedDataKeptMs);
  t.strictSame([listBeside(shop, "shop_uploads"), shop.world.state.replacedData], [[], undefined]);
});

t.test("replaced data stays while an undo is bringing it back", async (t) => {
  const shop = await startShop(t);
  shop.addProjectBackup("saved");
  await shop.restore("shop", yes);
  const rm = shop.findUndoId();
  const expiring = actingAfter(shop, "replacing", async () => {
    await t.rejects(removeSnapshot(shop.session(), "shop", { yes: true, rm }), /is bringing back/);
    await expire(shop, replacedDataKeptMs);
  });
  await shop.restore("shop", { ...yes, snapshot: rm }, expiring);
  t.strictSame(shop.contentOf(), present);
});

t.test("an undo stops nothing if its data is gone", async (t) => {
  const shop = await startShop(t);
  const { restore, findUndoId, starts } = shop;
  shop.addProjectBackup("saved");
  await restore("shop_uploads", { yes: true });
  const first = findUndoId();
  await restore("shop_uploads", { yes: true });
  starts.length = 0;
  const removing = actingAfter(shop, "download", () =>
    removeSnapshot(shop.session(), "shop_uploads", { yes: true, rm: first }),
  );
  await t.rejects(restore("shop_uploads", { ...yes, snapshot: first }, removing), /no longer kept/);
  await expire(shop);
  const [second, ...others] = listBeside(shop, "shop_uploads");
  t.strictSame(others, [], "--rm has deleted one");
  rmSync(`${dirname(shop.directoryOf("shop_uploads"))}/${second}`, { recursive: true });
  await t.rejects(restore("shop_uploads", { ...yes, snapshot: findUndoId() }), /no longer has/);
  t.strictSame([shop.rowsOf("shop_uploads"), starts], ["saved", []]);
});

t.test("of many restores in a row, the data from before the first stays", async (t) => {
  const shop = await startShop(t);
  shop.addProjectBackup("saved");
  const ids: string[] = [];
  for (let round = 0; round < 6; round += 1) {
    await shop.restore("shop_uploads", yes);
    ids.push(shop.findUndoId());
  }
  await expire(shop);
  t.strictSame(
    listReplacedData(shop.world.state).map(({ id }) => id),
    ids.toSpliced(1, 1),
  );
  t.equal(listBeside(shop, "shop_uploads").length, 5);
});

t.test("an undo stops nothing if its volume was lost since", async (t) => {
  const { restore, findUndoId, starts, addProjectBackup, context, directoryOf } =
    await startShop(t);
  addProjectBackup("saved");
  await restore("shop", yes);
  rmSync(directoryOf("shop_uploads"), { recursive: true });
  const loss = { name: "shop_uploads", nodeId: context.self, isMissing: true };
  await context.submit({ kind: "mark_storage", ...loss }, { signal: new AbortController().signal });
  starts.length = 0;
  await t.rejects(restore("shop", { ...yes, snapshot: findUndoId() }), /moved or was lost/);
  t.strictSame(starts, []);
});
