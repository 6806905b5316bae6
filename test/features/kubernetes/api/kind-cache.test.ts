import t from "tap";
import { KindCache } from "../../../../src/features/kubernetes/projection/kind-cache.ts";
import { VersionCounter } from "../../../../src/features/kubernetes/projection/versions.ts";
import type { Resource, View } from "../../../../src/features/kubernetes/resource.ts";
import { seededRandom, silentLogger } from "../../../../src/lib/index.ts";
import { emptyClusterState } from "../../../../src/model/state/index.ts";
import { findObject } from "../../../../src/model/state/objects/stored-object.ts";
import { KubeHarness } from "../harness.ts";
import { storageClass } from "../storage/manifests.ts";

t.test("a cache rebuilds only changed groups, and keeps a bounded history", async (t) => {
  const values = [0, 0, 0];
  let builds = 0;
  const groups = () =>
    values.map((generation, i) => ({
      key: `${i}`,
      inputs: [generation],
      build: () => {
        builds += 1;
        return [
          {
            apiVersion: "v1",
            kind: "Counter",
            metadata: { name: `${i}`, uid: `${i}`, generation },
          },
        ];
      },
    }));
  const resource: Resource = {
    group: "",
    version: "v1",
    kind: "Counter",
    plural: "counters",
    isNamespaced: false,
    derived: { groups },
  };
  const cache = new KindCache(resource, new VersionCounter(seededRandom(1)), silentLogger);
  const versions = Array.from({ length: 1_500 }, (_, step) => {
    values[0] = step;
    cache.update({ state: emptyClusterState } as View);
    return cache.version;
  });
  t.equal(builds, 1_502);
  t.equal(cache.changesAfter(versions[0] ?? 0n), undefined);
  t.equal(cache.changesAfter(versions[599] ?? 0n)?.length, 900);
});

t.test("an object that cannot be rendered fails alone, and its list has a warning", async (t) => {
  await using api = await KubeHarness.start({ deps: { logger: silentLogger } });
  const [good, bad] = [storageClass("good"), storageClass("bad")];
  await api.apply(good);
  await api.apply(bad);
  const stored = findObject(api.cluster.state, { kind: bad.kind, namespace: "", name: "bad" });
  if (stored === undefined) throw new Error("the class was not stored");
  api.cluster.submit({
    kind: "put_object",
    object: { ...stored, body: "damaged" },
    basedOn: stored.version,
    nowMs: 0,
  });
  const list = async (url: string) => {
    const { body, warnings } = await api.request("GET", url + api.pathOf({ kind: bad.kind }));
    t.match(warnings, "cannot be rendered");
    return body.items.map(({ metadata }: typeof good) => metadata.name);
  };
  t.same(await list(api.url), ["bad", "good", "skein-local"], "the last version stays");
  t.same(await list(await api.startOtherNode()), ["good", "skein-local"]);
  t.equal((await api.request("GET", api.pathOf(good))).status, 200);
  t.equal((await api.request("GET", api.pathOf(bad))).status, 500);
});
