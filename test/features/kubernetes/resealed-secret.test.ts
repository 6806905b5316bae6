import t from "tap";
import { dataKeyId, formatResealedKey } from "../../../src/model/state/keys/sealed-key.ts";
import { listSealedKeys, replaceSealedKeys } from "../../../src/model/state/keys/sealed-state.ts";
import { KubeHarness } from "./harness.ts";

t.test("a change of a Secret's labels keeps the key that a rotation has resealed", async (t) => {
  await using kube = await KubeHarness.start();
  const secret = (labels: object) => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "db", labels },
    data: { password: "b25l" },
  });
  const { metadata } = await kube.apply(secret({ chart: "1" }));
  kube.cluster.state = replaceSealedKeys(kube.cluster.state, (_, key) =>
    formatResealedKey(key, 0, dataKeyId(key)),
  );
  const resealed = listSealedKeys(kube.cluster.state);
  t.equal((await kube.get("Secret", "db")).metadata.resourceVersion, metadata.resourceVersion);
  await kube.apply(secret({ chart: "2" }));
  t.strictSame(listSealedKeys(kube.cluster.state), resealed);
});
