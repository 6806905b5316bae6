import t from "tap";
import { KindCache } from "../../../../src/features/kubernetes/projection/kind-cache.ts";
import { VersionCounter } from "../../../../src/features/kubernetes/projection/versions.ts";
import type { Resource, View } from "../../../../src/features/kubernetes/resource.ts";
import { seededRandom } from "../../../../src/lib/index.ts";
import { emptyClusterState } from "../../../../src/model/state/index.ts";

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
  const cache = new KindCache(resource, new VersionCounter(seededRandom(1)));
  const versions = Array.from({ length: 1_500 }, (_, step) => {
    values[0] = step;
    cache.update({ state: emptyClusterState } as View);
    return cache.version;
  });
  t.equal(builds, 1_502);
  t.equal(cache.changesAfter(versions[0] ?? 0n), undefined);
  t.equal(cache.changesAfter(versions[599] ?? 0n)?.length, 900);
});
