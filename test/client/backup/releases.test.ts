import t from "tap";
import { splitServicesIntoBatches } from "../../../src/client/backup/batches.ts";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceKeyOf } from "../../../src/model/state/index.ts";
import { releasesOf } from "../../../src/model/state/releases/release.ts";
import { listSpecsToSave } from "../../../src/model/state/releases/saved-specs.ts";
import { parseValid } from "../../compose/parse.ts";
import { awaits, compileProject, FakeProject } from "../../scheduler/fake-project.ts";

function restore(specs: readonly ServiceSpec[]): FakeProject {
  const restored = new FakeProject();
  for (const batch of splitServicesIntoBatches(specs))
    restored.submit({ kind: "put_services", specs: batch, nowMs: restored.now });
  restored.run(90_000);
  return restored;
}

function exportProject({ state }: FakeProject): readonly ServiceSpec[] {
  const { specs, leftOut } = listSpecsToSave(state);
  const services = specs.filter((spec) => !leftOut.includes(serviceKeyOf(spec)));
  return parseValid(renderManifestText({ namespace: "shop", services })).services;
}

const plain = { web: "web:1" };
const migrated = (web: string, job: string) => ({
  web: `web:${web} ${awaits("migrate")}`,
  migrate: `tool:${job}`,
});
const hooked = (web: string, job: string) => ({
  web: `web:${web} pre_start: [{image: "tool:${job}"}]`,
});
const cached = (web: string) => ({ web: `web:${web} depends_on: [cache]`, cache: "cache:2" });

const cases: Readonly<Record<string, readonly Record<string, string>[]>> = {
  "a failed migration": [migrated("1", "1"), migrated("2", "bad")],
  "a failed migration that a new service waits for": [
    migrated("1", "1"),
    { ...migrated("2", "bad"), worker: `worker:2 ${awaits("migrate")}` },
  ],
  "a failed new migration": [plain, migrated("2", "bad")],
  "a failed hook": [hooked("1", "1"), hooked("2", "bad")],
  "a failed new hook": [plain, hooked("2", "bad")],
  "a failure after a new migration": [plain, migrated("bad", "2")],
  "a failure after a new dependency": [plain, cached("bad")],
  "a rollback of a new dependency": [plain, cached("2")],
  "a rollback of a migration": [migrated("1", "1"), migrated("2", "2")],
};

for (const [name, versions] of Object.entries(cases)) {
  t.test(`after ${name}, a backup and an export start the old version`, async (t) => {
    const shop = new FakeProject();
    for (const services of versions) shop.deploy(services);
    if (name.includes("rollback")) shop.rollBack();
    t.strictSame(shop.servingImages, ["web:1"]);
    for (const specs of [listSpecsToSave(shop.state).specs, exportProject(shop)]) {
      const restored = restore(specs);
      t.strictSame(restored.servingImages, ["web:1"]);
      t.equal(releasesOf(restored.state, "shop").at(-1)?.outcome, "succeeded");
    }
  });
}

t.test("a backup has the migration that last succeeded, even if it went back", async (t) => {
  const shop = new FakeProject();
  for (const services of [migrated("1", "1"), migrated("bad", "2")]) shop.deploy(services);
  const images = listSpecsToSave(shop.state).specs.map(({ template }) => template.image);
  t.strictSame(images.sort(), ["tool:2", "web:1"]);
});

t.test("a backup from the middle of a release starts the new version", async (t) => {
  const shop = new FakeProject();
  shop.deploy(migrated("1", "1"));
  shop.deploy({ ...migrated("2", "2"), worker: "web:2" }, 500);
  t.strictSame(restore(listSpecsToSave(shop.state).specs).servingImages, ["web:2", "web:2"]);
});

t.test("a restore in several batches neither deadlocks nor goes back", async (t) => {
  const specs = compileProject({
    api: "app:1",
    migrate: "app:1 depends_on: [proxy]",
    web: `app:1 ${awaits("migrate")}`,
    proxy: "proxy:1 depends_on: [api]",
    broken: "other:bad",
  });
  const labels = { padding: "x".repeat(160 * 1024) };
  const order = ["api", "migrate", "web", "proxy", "broken"];
  const large = specs
    .map((spec) => ({ ...spec, labels }))
    .toSorted((a, b) => order.indexOf(a.name) - order.indexOf(b.name));
  t.equal(splitServicesIntoBatches(large).length, 2);
  t.strictSame(restore(large).servingImages, ["app:1", "app:1", "proxy:1"]);
});
