// What a sync makes of earlier releases, and of the inventories of 0.3. Helm's preview is scripted.

import t, { type Test } from "tap";
import { checkFirstRevision } from "../../../../src/automation/gitops/releases/io/adoption.ts";
import { Helm } from "../../../../src/automation/gitops/releases/io/helm.ts";
import { convertTemplated } from "../../../../src/automation/gitops/releases/io/legacy-templated-chart.ts";
import { keepRotatedValues } from "../../../../src/automation/gitops/releases/io/rotated-secrets.ts";
import { listRevisions } from "../../../../src/automation/gitops/releases/revisions.ts";
import { config, core, secret } from "../sync/manifests.ts";
import { release, startScriptedRelease } from "./scripted-release.ts";

/** A source that has applied ConfigMaps with these digests. Its chart now has `a` and `b`. */
async function setUp(t: Test, digests: Readonly<Record<string, string>>) {
  const { kube, sync } = await startScriptedRelease(t, { objects: [config("a"), config("b")] });
  t.capture(Helm.prototype, "preview", async () => release);
  const resources = Object.entries(digests).map(([name, digest]) => ({
    kind: "ConfigMap",
    name,
    applied: { digest, createdAtMs: 0, settings: "" },
  }));
  const request = { ...sync.request, inventory: { resources, images: {} } };
  return {
    convert: (name = "app") =>
      convertTemplated({ ...sync, request, name: { ...sync.name, release: name } }),
    listReleases: () => listRevisions(kube.cluster.state).map((revision) => revision.release),
  };
}

t.test("a chart of 0.3 becomes a release only under the name that it had", async (t) => {
  const { convert, listReleases } = await setUp(t, { a: "chart", b: "chart" });
  await t.rejects(convert("other"), /would start without its data/);
  await convert();
  t.strictSame(listReleases(), ["app"]);
});

for (const [name, digests] of Object.entries({
  "several manifests": { a: "one", b: "two" },
  "one unrelated manifest": { other: "one" },
})) {
  t.test(`a chart that follows ${name} does not count as installed`, async (t) => {
    const { convert, listReleases } = await setUp(t, digests);
    t.equal(await convert(), undefined);
    t.strictSame(listReleases(), []);
  });
}

t.test("a chart is not installed a second time, unless it was uninstalled", async (t) => {
  const { sync } = await startScriptedRelease(t);
  const earlier = { ...sync.name, release: "earlier", number: 1 };
  await sync.store.create(earlier, { ...release, info: { status: "deployed" } }, {});
  await t.rejects(checkFirstRevision(sync, release), /already installed/);
  await sync.store.create(earlier, { ...release, info: { status: "uninstalled" } }, {});
  await t.resolves(checkFirstRevision(sync, release));
});

t.test("keeping a rotated value leaves the other objects of a revision as they are", async (t) => {
  const { kube, sync } = await startScriptedRelease(t, { objects: [secret("rotated")] });
  t.capture(Helm.prototype, "preview", async () => release);
  await kube.apply(secret("rotated"));
  const account = core("ServiceAccount", "web");
  const objects = [secret("first"), account].map((object) => ({ object, place: "app.yaml" }));
  const kept = await keepRotatedValues(sync, { objects, hooks: [], warnings: [], signature: "" });
  t.has(kept.objects[0]?.object, { data: { password: btoa("rotated") } });
  t.strictSame(kept.objects[1]?.object, account);
});

t.test("a sync that corrects nothing runs no Helm for a rotated value", async (t) => {
  const { kube, sync } = await startScriptedRelease(t, { objects: [secret("rotated")] });
  const takePreviews = t.capture(Helm.prototype, "preview", async () => release);
  await kube.apply(secret("rotated"));
  const applied = { digest: "helm:app:1", createdAtMs: 0, settings: "" };
  const inventory = { resources: [{ kind: "Secret", name: "db", applied }], images: {} };
  const objects = [{ object: secret("first"), place: "app.yaml" }];
  const stored = { objects, hooks: [], warnings: [], signature: "" };
  const request = { ...sync.request, inventory, corrects: "none" } as const;
  t.equal(await keepRotatedValues({ ...sync, request }, stored), stored);
  t.equal(takePreviews().length, 0, "so it does not need the chart's registry");
});
