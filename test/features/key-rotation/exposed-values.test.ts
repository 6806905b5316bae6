import t from "tap";
import { rotationView } from "../../../src/features/key-rotation/rotation-view.ts";
import { startSecrets } from "../../../src/features/secrets/io/start-secrets.ts";
import { type ClusterState, noObservations } from "../../../src/model/state/index.ts";
import { formatResealedKey, parseSealedKey } from "../../../src/model/state/keys/sealed-key.ts";
import { replaceSealedKeys } from "../../../src/model/state/keys/sealed-state.ts";
import { virtualCluster } from "../../daemon/virtual-cluster.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { secret } from "../kubernetes/values/manifests.ts";

/** Marks every data key as a rotation does. The cluster key stays, so the keys still open. */
function markResealed(state: ClusterState): ClusterState {
  return replaceSealedKeys(state, (_name, key) => {
    const { base64, generation, id } = parseSealedKey(key);
    return formatResealedKey(base64, generation, id);
  });
}

function listExposed(state: ClusterState): readonly string[] {
  const facts = { state, observations: noObservations, voters: [], nowMs: 0 };
  return rotationView(facts as never).exposed.map(({ name, keys = [] }) =>
    [name, ...keys].join(" "),
  );
}

t.test("a Kubernetes Secret is listed whenever it has a value that was exposed", async (t) => {
  await using api = await KubeHarness.start();
  /** Writes the Secret as an upgrade or rollback by Helm does. */
  const write = async (values: object, annotations = {}) => {
    await api.apply({ ...secret("db", values), metadata: { name: "db", annotations } });
    return listExposed(api.cluster.state);
  };
  await write({ admin: "a0", app: "b0" });
  t.strictSame(await write({ admin: "a1", app: "b1" }), [], "before the rotation");
  api.cluster.state = markResealed(api.cluster.state);
  api.sync();
  t.strictSame(listExposed(api.cluster.state), ["default/db"]);

  const annotated = await write({ admin: "a1", app: "b1" }, { note: "1" });
  t.strictSame(annotated, ["default/db admin app"], "an annotation changes no value");
  t.strictSame(await write({ admin: "a1", app: "b2" }), ["default/db admin"], "one of two");
  t.strictSame(await write({ admin: "a2", app: "b2" }), [], "both");
  t.strictSame(await write({ admin: "a1", app: "b1" }), ["default/db admin app"], "a rollback");
  t.strictSame(await write({ admin: "a2", app: "b0" }), ["default/db app"], "an earlier revision");
  t.strictSame(await write({ admin: "a2", app: "b2" }), [], "back to the new values");
});

t.test("a secret that is set to an exposed value is listed again", async (t) => {
  const { open, state, signal } = virtualCluster(t, "a");
  const { handlers } = startSecrets(await open("a"));
  const set = async (content: string) => {
    const request = {
      params: { kind: "secret", name: "db" },
      body: { data: btoa(content) },
      signal,
    };
    await handlers.putValue.handle(request as never);
    return listExposed(state.get());
  };
  await set("leaked");
  state.set(markResealed(state.get()));
  t.strictSame(listExposed(state.get()), ["db"]);
  t.strictSame(await set("new"), []);
  t.strictSame(await set("leaked"), ["db"]);
  t.strictSame(await set("new"), []);
});
