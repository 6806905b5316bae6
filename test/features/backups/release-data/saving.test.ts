// Which releases take a restore point, of which data, and when their new version starts.

import t from "tap";
import { putSecret } from "../../../api/server/admission/fixture.ts";
import { spec, update } from "../../../automation/cluster-backup/fixtures.ts";
import { awaits } from "../../../scheduler/fake-project.ts";
import { db, notes, SavingProject, web } from "./saving-project.ts";

const declines = "x-restore-point: false";
const shop = { db: db(), web: web("1"), notes: notes("1"), proxy: "nginx:1" };
const migrate = (command: string) => ({
  migrate: `web:1 restart: "no", command: [${command}], depends_on: [db]`,
  web: `web:1 ${awaits("migrate")}`,
});

const rows = [
  ["a new image saves the service's own data", { notes: notes("2") }, ["2, copy shop_files"]],
  ["a new image saves the database that it uses", { web: web("2") }, ["2, copy shop_data"]],
  ["a new database saves its files", { db: db("17.1") }, ["2, copy shop_data"]],
  [
    "one point has all data of a release",
    { web: web("2"), notes: notes("2") },
    ["2, copy shop_data, copy shop_files"],
  ],
  ["a new migration saves its database", migrate("up"), ["2, copy shop_data"]],
  ["a service without data saves nothing", { proxy: "nginx:2" }, []],
  ["a change of scale saves nothing", { web: web("1", "deploy: {replicas: 2}") }, []],
  ["a change of a variable saves nothing", { notes: notes("1", "environment: {A: b}") }, []],
  ["a service can decline", { notes: notes("2", declines) }, []],
  ["a database can decline for its clients", { db: `${db()}, ${declines}`, web: web("2") }, []],
] as const;

for (const [name, change, points] of rows) {
  t.test(name, async (t) => {
    await using project = new SavingProject();
    await project.up(shop);
    await project.up({ ...shop, ...change });
    t.strictSame([project.release?.outcome, project.points], ["succeeded", points]);
  });
}

t.test("the copy begins while the old version serves, and ends after it has stopped", async (t) => {
  await using project = new SavingProject();
  await project.up({ notes: notes("1") });
  await project.up({ notes: notes("2") });
  const steps = ["stage notes:1", "flush", "settle", "pause", "capture", "finish"];
  t.strictSame([project.steps, project.servingImages], [steps, ["notes:2"]]);
});

t.test("a copy that fails holds the release, and is retried", async (t) => {
  await using project = new SavingProject();
  await project.up({ notes: notes("1") });
  project.failsToCopy = true;
  await project.up({ notes: notes("2") }, 60_000);
  t.strictSame(project.servingImages, ["notes:1"]);
  t.equal(project.release?.data?.error, "The disk has failed.");
  project.failsToCopy = false;
  await project.pass(90_000);
  t.strictSame([project.servingImages, project.points], [["notes:2"], ["2, copy shop_files"]]);
});

t.test("a copy that fails does not hold the repair of a service that is down", async (t) => {
  await using project = new SavingProject();
  await project.up({ notes: notes("bad") }, 60_000);
  project.failsToCopy = true;
  await project.up({ notes: notes("2") }, 60_000);
  t.strictSame([project.servingImages, project.points], [["notes:2"], []]);
  t.strictSame(project.release?.data?.unsaved, [
    { volume: "shop_files", cause: "The disk has failed." },
  ]);
});

t.test("data that cannot be copied gets a backup, with the rest of the release", async (t) => {
  await using project = new SavingProject();
  project.refused.add("shop_files");
  await project.up(shop);
  await project.up({ ...shop, web: web("2"), notes: notes("2") });
  t.strictSame(project.release?.data?.unsaved, [
    { volume: "shop_files", cause: "It is too large." },
  ]);
  project.submit(putSecret(spec.secret));
  project.submit(update({ kind: "configure", spec, data: { isOn: true } }));
  await project.up({ ...shop, web: web("3"), notes: notes("3") });
  t.strictSame(project.points, ["2, copy shop_data", "3, backup shop_data, backup shop_files"]);
});

t.test("a volume keeps its last three points", async (t) => {
  await using project = new SavingProject();
  for (const tag of ["1", "2", "3", "4", "5"]) await project.up({ notes: notes(tag) }, 15_000);
  t.strictSame(
    project.points,
    [3, 4, 5].map((release) => `${release}, copy shop_files`),
  );
});
