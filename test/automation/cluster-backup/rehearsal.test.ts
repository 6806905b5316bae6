import t from "tap";
import { withoutDnsChallenge } from "../../../src/features/certificates/challenge-types.ts";
import { Provisioner } from "../../../src/features/volumes/provisioner.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { recordsOf } from "../../../src/model/state/objects/stored-object.ts";
import { KubeHarness } from "../../features/kubernetes/harness.ts";
import { claim, storageClass } from "../../features/kubernetes/storage/manifests.ts";
import { spec, update } from "./fixtures.ts";

t.test("a rehearsal erases a shared volume only once it is resumed", async (t) => {
  await using api = await KubeHarness.start();
  const { cluster } = api;
  const self = nodeId("n1");
  cluster.submit(update({ kind: "restore", from: { cluster: "old", id: "1", untilMs: 1 }, spec }));
  const parameters = { server: "files.test", share: "/export" };
  await api.apply(
    storageClass("files", { provisioner: "skein/nfs", reclaimPolicy: "Delete", parameters }),
    claim("data", { storageClassName: "files" }),
  );
  for (const { name, uid } of recordsOf(cluster.state, "volume").values())
    cluster.submit({ kind: "mark_volume", name, uid, nodeId: self, event: "used" });
  api.sync();
  await api.request("DELETE", "/api/v1/namespaces/default/persistentvolumeclaims/data");
  const erased: string[] = [];
  const provisioner = new Provisioner({
    ...api.deps,
    self,
    create: async () => undefined,
    erase: async ({ source }) => void erased.push(source),
  });

  await provisioner.reclaim(new AbortController());
  t.same(erased, []);
  cluster.submit(update({ kind: "resume" }));
  api.sync();
  await provisioner.reclaim(new AbortController());
  t.equal(erased.length, 1);
});

t.test("a rehearsal answers no DNS challenge", async (t) => {
  t.same(withoutDnsChallenge(["dns-01", "http-01"]), ["http-01"]);
  t.throws(() => withoutDnsChallenge(["dns-01"]), /DNS hook is paused/);
});
