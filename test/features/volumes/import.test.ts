import { execFileSync } from "node:child_process";
import { linkSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import t from "tap";
import { formatStrandedData } from "../../../src/cli/output/stranded-data.ts";
import { planPrune, removalRefusal } from "../../../src/features/volumes/deletion.ts";
import { ArchiveInventory } from "../../../src/features/volumes/io/archive-inventory.ts";
import { storageLeftOn } from "../../../src/model/state/index.ts";
import { operationsOn, tarOf } from "./operations.ts";
import { archiveOf, createVolumeFixture } from "./volume-fixture.ts";

const backup = await archiveOf("backup");

for (const to of ["b", "c"]) {
  t.test(
    `a backup imported on ${to} while the data's node is down is used once that node is removed`,
    async (t) => {
      const fixture = await createVolumeFixture(t);
      const { a, world, settle } = fixture;
      // A failed node's daemon does not report that it still has the data.
      await a[Symbol.asyncDispose]();
      world.setMember("a", "failed");
      settle();
      t.match(
        await operationsOn(fixture).import(backup, { node: to }),
        /not used yet.*node rm --force a$/,
      );
      const views = await operationsOn(fixture).list();
      t.match(planPrune(views, { isUnattended: false }).spared[0]?.why, /imported backup/);
      t.match(removalRefusal(views, { hasNode: false }), `add --node ${to}`);
      const storage = storageLeftOn(world.state, [a.id]);
      t.match(
        formatStrandedData({ name: "a", storage }),
        `shop/web will start on the backup imported on ${to}`,
      );
      world.submit({ kind: "remove_node", nodeId: a.id });
      settle();
      t.strictSame(world.perNode(), { [to]: 1 });
    },
  );
}

t.test("an import that no service will use says so", async (t) => {
  const api = operationsOn(await createVolumeFixture(t));
  t.match(
    await api.import(backup, { node: "b" }),
    /no service will use.*adopt data --node b --from a$/,
  );
  t.equal(await api.import(backup), "");
});

t.test("an empty or wrong archive does not replace data silently", async (t) => {
  const fixture = await createVolumeFixture(t);
  const api = operationsOn(fixture);
  await t.rejects(api.import(await tarOf({})), /has no files.*--force/);
  await t.rejects(api.import(await tarOf({}), { node: "b" }), /has no files/);
  await t.rejects(api.import(await tarOf({ "data/file": "x" })), /one level too deep, in data\//);
  t.match(String(fixture.a.files.get("data")), "original");
  t.match(await api.import(await tarOf({ unrelated: "x" })), /none of the files/);
  await api.import(await tarOf({}), { force: true });
  t.notMatch(String(fixture.a.files.get("data")), "unrelated");
});

t.test("an import into a new volume is read back", async (t) => {
  const fixture = await createVolumeFixture(t);
  fixture.c.hooks.onWrite = () => archiveOf("backuq");
  await t.rejects(operationsOn(fixture, "new").import(backup), /did not store "file"/);
  t.strictSame(await fixture.c.store.list(fixture), []);
});

t.test("a volume stays incomplete if its removal failed after it had deleted files", async (t) => {
  const fixture = await createVolumeFixture(t);
  fixture.a.store.remove = async (name) => {
    fixture.a.files.delete(name);
    if (name === "data") throw new Error("input/output error");
  };
  await t.rejects(operationsOn(fixture).import(backup), /input\/output/);
  t.equal((await operationsOn(fixture).list())[0]?.status, "incomplete");
});

t.test("an inventory ignores order, path spelling and the direction of hard links", async (t) => {
  const cwd = t.testdir({ d: { a: "text" } });
  linkSync(join(cwd, "d/a"), join(cwd, "b"));
  const of = (...names: string[]) =>
    ArchiveInventory.of(Readable.from([execFileSync("tar", ["-c", ...names], { cwd })]));
  const archive = await of("b", "d/a");
  t.equal(archive.findMismatch(await of("./d", "./b")), undefined);
  t.equal(archive.findMismatch(await of("./d")), '"b"');
});
