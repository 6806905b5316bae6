// `skein volume restore` of a whole project, from the command to the files.

import { rmSync } from "node:fs";
import t from "tap";
import { listSnapshots } from "../../../src/cli/commands/storage/replication/snapshots.ts";
import { nodeId, serviceKey } from "../../../src/lib/index.ts";
import { options } from "../../features/backups/backed-up-node.ts";
import { actingAfter, killedAfter, withDump } from "./restored-cluster.ts";
import { shopNamed, startShop } from "./shop-with-uploads.ts";

const yes = { yes: true, from: undefined as never };
const present = ["present", "present", "present"];

t.test("a project goes back as one, and its services start in order", async (t) => {
  const shop = await startShop(t, shopNamed("blog"));
  const { restore, contentOf, starts, output, listHalted } = shop;
  shop.addProjectBackup("saved", { atMs: 1 });
  starts.length = 0;
  await t.rejects(restore("shop"), { code: "usage", message: /add --replace or --yes/ });
  t.strictSame([contentOf(), starts], [present, []], "nothing without a confirmation");
  await restore("shop", yes);
  t.strictSame([contentOf(), contentOf("blog")], [["saved", "saved", ""], present]);
  t.strictSame(starts.slice(0, 2).sort(), ["shop/cache redis:8 ", "shop/db postgres:17 saved"]);
  t.match(starts[2], "shop/web-pre-start-1");
  t.strictSame(starts.slice(3).sort(), ["shop/web web:1 saved", "shop/worker worker:1 saved"]);
  t.strictSame(listHalted(), []);
  t.match(output.join(""), "shop_cache is a cache or a queue without a backup, and starts empty.");
  t.notMatch(output.join(""), "warning");
  t.match(output.at(-1), /^to undo this: skein volume restore shop\/ --snapshot \w+\n$/);
});

t.test("if one part of a project fails, all of them go back", async (t) => {
  const { restore, contentOf, addProjectBackup, listHalted, listLeftovers, world } =
    await startShop(t);
  addProjectBackup("damaged");
  await t.rejects(restore("shop", yes), /The restore of shop was undone/);
  t.strictSame([contentOf(), listHalted(), world.state.replacedData], [present, [], undefined]);
  t.strictSame(["shop_data", "shop_uploads", "shop_cache"].flatMap(listLeftovers), []);
});

t.test("backups of earlier releases restore as a project, with a warning", async (t) => {
  const { restore, contentOf, addBackup, output, session } = await startShop(t);
  const files = { PG_VERSION: "17", rows: "damaged", "dump.sql": "dumped" };
  addBackup("shop_data", files, { ...withDump, atMs: 1_000 });
  addBackup(
    "shop_uploads",
    { rows: "later" },
    { atMs: 73_000, method: "live", database: undefined },
  );
  await restore("shop", yes);
  t.strictSame(contentOf(), ["dumped", "later", ""]);
  t.match(
    output.join(""),
    /warning: the backups are from different times, between .*:01.000Z and .*:13.000Z/,
  );
  t.notMatch(output.join(""), "check the database", "pictures are no database");
  await listSnapshots(session(), "shop", {});
  t.match(
    output.at(-1),
    /backup of shop_data.*\n.*backup of shop_uploads.*\n.*replaced, kept until/,
  );
});

t.test("other data without a backup stays, and the plan says so", async (t) => {
  const { restore, contentOf, addBackup, output } = await startShop(t);
  addBackup("shop_data", { rows: "saved" });
  addBackup("shop_cache", { rows: "queued" }, { database: undefined });
  await restore("shop", yes);
  t.strictSame(contentOf(), ["saved", "present", "queued"]);
  t.match(output.join(""), "warning: shop_uploads has no backup, and stays as it is");
});

t.test("a backup that ends after the plan was confirmed is not restored", async (t) => {
  const shop = await startShop(t);
  shop.addProjectBackup("confirmed");
  const racing = actingAfter(shop, "beginRestore", () => shop.addProjectBackup("newer"));
  await shop.restore("shop", { yes: true }, racing);
  t.strictSame(shop.contentOf().slice(0, 2), ["confirmed", "confirmed"]);
});

t.test("a plan that differs from the confirmed one is refused", async (t) => {
  const shop = await startShop(t);
  shop.addProjectBackup("saved");
  const [{ client }, signal] = [shop, new AbortController().signal];
  const request = { params: { volume: "shop" }, signal };
  const body = { scope: "project", replace: true } as const;
  const { restore } = await client.call("beginRestore", {
    ...request,
    body: { ...body, dryRun: true },
  });
  const confirmedIds = restore?.data.slice(0, 1).map(({ id }) => id);
  const begun = client.call("beginRestore", { ...request, body: { ...body, confirmedIds } });
  await t.rejects(begun, /have changed since the plan/);
  t.strictSame([shop.contentOf(), shop.world.state.restores], [present, undefined]);
});

t.test(
  "the restore of one volume names the others, and a service stands for its own",
  async (t) => {
    const { restore, contentOf, addProjectBackup, output } = await startShop(
      t,
      shopNamed("staging"),
    );
    addProjectBackup("saved");
    await restore("shop/web", { yes: true });
    t.strictSame(contentOf(), ["present", "saved", "present"]);
    t.match(
      output.join(""),
      "shop_cache, shop_data will not go back with it. To restore the whole project: skein volume restore shop/\n",
    );
    await t.rejects(restore("shop_data", { as: "staging_data" }));
    t.match(output.join(""), /staging_uploads will not .* restore shop\/ --as staging\n/);
  },
);

t.test("a project is copied into another namespace, and stays as it is", async (t) => {
  const { restore, contentOf, addProjectBackup, starts } = await startShop(t, shopNamed("staging"));
  addProjectBackup("saved");
  starts.length = 0;
  for (const flags of [{ as: "shop" }, { node: "a" }])
    await t.rejects(restore("shop", { ...yes, ...flags }), { code: "invalid" });
  await t.rejects(restore("shop", { ...yes, as: "new", snapshot: "0000beef" }), /no such backup/);
  await restore("shop", { ...yes, as: "staging" });
  t.strictSame([contentOf(), contentOf("staging")], [present, ["saved", "saved", ""]]);
  t.notOk(starts.some((start) => start.startsWith("shop/")));
});

t.test("a copy spares the data that both projects mount, and so does a restore", async (t) => {
  const staging = shopNamed("staging").replace(
    "uploads: {}",
    "uploads: {name: shop_uploads, external: true}",
  );
  const { restore, contentOf, addProjectBackup, addBackup, rowsOf, output } = await startShop(
    t,
    staging,
  );
  addProjectBackup("saved");
  await restore("shop", { ...yes, as: "staging" });
  t.strictSame([contentOf(), rowsOf("staging_data")], [present, "saved"]);
  t.match(
    output.join(""),
    "shop_uploads is shared with other projects or hosts, and stays as it is",
  );
  addBackup("staging_data", { rows: "staged" });
  await restore("staging", yes);
  t.strictSame([contentOf(), rowsOf("staging_data")], [present, "staged"]);
});

t.test("an interrupted restore of a project is continued or aborted by its name", async (t) => {
  const shop = await startShop(t);
  const { restore, contentOf, listHalted } = shop;
  shop.addProjectBackup("saved");
  const unfinished = /The restore of shop has not finished.*`skein volume restore shop\/`/;
  await t.rejects(restore("shop", yes, killedAfter(shop, "replace")), unfinished);
  await restore("shop", { abort: true });
  t.strictSame([contentOf(), listHalted()], [present, []]);
  await t.rejects(restore("shop", yes, killedAfter(shop, "replace")), unfinished);
  const [snapshot] = shop.addProjectBackup("newer");
  await t.rejects(restore("shop", { ...yes, snapshot }), unfinished);
  await t.rejects(restore("shop_uploads", { yes: true }), unfinished);
  shop.restartDaemon();
  await restore("shop/", { from: undefined as never });
  t.strictSame([contentOf(), listHalted()], [["saved", "saved", ""], []]);
});

t.test("the end of an undone restore names its backup, since a newer one follows", async (t) => {
  const shop = await startShop(t);
  const [id] = shop.addProjectBackup("saved");
  await t.rejects(shop.restore("shop", yes, killedAfter(shop, "replace")));
  await t.rejects(shop.restore("shop", { abort: true }, killedAfter(shop, "revert")));
  await t.rejects(shop.restore("shop", yes), new RegExp(`was undone.* with --snapshot ${id}`));
});

t.test("a lost cache is given up, but other lost data without a backup is not", async (t) => {
  const { restore, addBackup, starts, context, directoryOf, output } = await startShop(t);
  async function lose(name: string) {
    rmSync(directoryOf(name), { recursive: true });
    const loss = { kind: "mark_storage", name, nodeId: nodeId("a"), isMissing: true } as const;
    await context.submit(loss, options);
  }
  addBackup("shop_data", { rows: "saved" });
  await lose("shop_cache");
  starts.length = 0;
  await restore("shop", yes);
  t.match(output.join(""), "emptied shop_cache");
  t.ok(starts.includes("shop/cache redis:8 "));
  await lose("shop_uploads");
  await t.rejects(
    restore("shop", yes),
    /shop_uploads has no backup.*skein volume reset shop_uploads/,
  );
});

t.test("data without a backup is not taken for a cache when its service is gone", async (t) => {
  const { restore, contentOf, addBackup, context } = await startShop(t);
  addBackup("shop_data", { rows: "saved" });
  const services = ["web", "web-pre-start-1"].map((name) => serviceKey("shop", name));
  await context.submit({ kind: "remove_services", services }, options);
  await restore("shop", yes);
  t.strictSame(contentOf(), ["saved", "present", ""]);
});
