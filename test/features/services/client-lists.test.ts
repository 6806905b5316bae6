import t from "tap";
import { planPromotion } from "../../../src/api/views/promotion-plan.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import { activeRules } from "../../../src/model/state/routes/active-rules.ts";
import { sync } from "../../automation/gitops/sync/compose-project.ts";
import { SyncedCluster } from "../../automation/gitops/sync/synced-cluster.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { namespace } from "../kubernetes/routes/fixture.ts";
import {
  ann,
  bob,
  compile,
  eve,
  home,
  listClients,
  listDeployed,
  listUsers,
  locked,
  office,
  site,
  toSecret,
} from "./client-lists.ts";

const older = { allow: [office, home], basic_auth: [ann, eve] };
const newer = { allow: ["0.0.0.0/0"], basic_auth: [ann, bob] };

t.test("a Compose route returns to its earlier lists, also after `down`", async (t) => {
  await using shop = await SyncedCluster.start();
  const { cluster } = shop.kube;
  for (const file of [older, newer, older, newer]) {
    await sync(shop, compile(file));
    t.strictSame(listDeployed(cluster.state), [...file.allow, ...file.basic_auth]);
  }
  cluster.submit({ kind: "remove_services", services: [serviceKey("shop", "web")] });
  await sync(shop, compile(older));
  t.strictSame(listDeployed(cluster.state), [office, home, ann, eve]);
});

t.test("a promotion keeps the lists of its target", async (t) => {
  await using kube = await KubeHarness.start();
  const { cluster } = kube;
  for (const file of [older, { ...newer, image: "web:2", project: "staging" }])
    cluster.submit({ kind: "put_services", specs: compile(file), nowMs: cluster.now });
  kube.run();
  const request = { from: "staging", to: "shop", isWhole: true };
  const [promoted] = planPromotion(cluster.state, request).specs;
  t.equal(promoted?.template.image, "web:2");
  t.strictSame(listClients(promoted), [office, home, ann, eve]);
});

t.test("an Ingress returns to its earlier networks, also after its deletion", async (t) => {
  await using kube = await KubeHarness.start();
  const listAllowed = () =>
    activeRules(kube.cluster.state).get("shop.test/")?.targets[0]?.options?.allow;
  await kube.apply(namespace("shop"), site(office), site(home), site(office));
  t.strictSame(listAllowed(), [office]);
  await kube.delete("Ingress", "web", "shop");
  await kube.apply(site(home));
  t.strictSame(listAllowed(), [home]);
});

t.test("a Secret returns to its earlier users, also after its deletion", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(namespace("shop"), locked, toSecret(ann, bob), toSecret(ann, eve));
  await kube.apply(toSecret(ann, bob));
  t.strictSame(await listUsers(kube), [ann, bob]);
  await kube.delete("Secret", "users", "shop");
  await kube.apply(toSecret(ann, eve));
  t.strictSame(await listUsers(kube), [ann, eve]);
});

t.test("a Secret with more users than an Ingress admits says so", async (t) => {
  await using kube = await KubeHarness.start();
  const lines = Array.from({ length: 1_001 }, (_, i) => `u${i}:$apr1$salt$${"A".repeat(22)}`);
  await kube.apply(namespace("shop"));
  t.match((await kube.tryApply(toSecret(...lines))).warnings, "only the first 1000 users");
});
