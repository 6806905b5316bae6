import t from "tap";
import { planPromotion } from "../../../src/api/views/promotion-plan.ts";
import { describeGainedAccess } from "../../../src/features/services/review/gained-access.ts";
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
  lockedBy,
  office,
  site,
  toSecret,
  user,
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
  await kube.tryApply(toSecret(ann, bob), { query: "keepNewerValues=true" });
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

const granted = (clients: string) => [`Access to shop.test/ is granted to ${clients}.`];

t.test("a plan and a deploy name who gains access, and nobody else", async (t) => {
  await using shop = await SyncedCluster.start();
  const steps = [
    [older, []],
    [{ allow: ["192.0.2.128/25"], basic_auth: [ann] }, []],
    [older, granted(`the network ${office}, the network ${home}, the user eve`)],
    [
      { ...older, basic_auth: [user("ann", "B")] },
      granted("the user ann with another password hash"),
    ],
    [{ allow: [office] }, ["shop.test/ is no longer restricted by basic_auth."]],
    [{ allow: [office], basic_auth: [bob] }, []],
  ] as const;
  for (const [file, expected] of steps) {
    for (const isDryRun of [true, false]) {
      await sync(shop, compile(file), { isDryRun });
      t.strictSame(selectGains(shop.warnings), expected);
    }
  }
});

t.test("a renamed service's route is compared with its predecessor's", async (t) => {
  await using kube = await KubeHarness.start();
  const { cluster } = kube;
  cluster.submit({ kind: "put_services", specs: compile({ basic_auth: [ann] }), nowMs: 0 });
  const before = cluster.state;
  const specs = compile({ basic_auth: [ann, bob] }).map((spec) => ({ ...spec, name: "site" }));
  cluster.submit({ kind: "put_services", specs, remove: [serviceKey("shop", "web")], nowMs: 0 });
  const after = cluster.state;
  t.strictSame(describeGainedAccess({ before, after }), granted("the user bob"));
  t.strictSame(describeGainedAccess({ before, after, within: ["blog"] }), []);
});

t.test("kubectl is told who gains access by an Ingress, its Secret or a Service", async (t) => {
  await using kube = await KubeHarness.start();
  const balancer = (...loadBalancerSourceRanges: string[]) => ({
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: "db", namespace: "shop" },
    spec: { type: "LoadBalancer", ports: [{ port: 7000 }], loadBalancerSourceRanges },
  });
  await kube.apply(namespace("shop"), site(office), toSecret(ann), balancer(office));
  const steps = [
    [site(office, home), granted(`the network ${home}`)],
    [site(home), []],
    [locked, ["shop.test/ is no longer restricted by allow."]],
    [toSecret(ann, bob), granted("the user bob")],
    [toSecret(bob), []],
    [lockedBy("guests"), granted("the users in the Secret guests")],
    [balancer(home), [`Access to Service shop/db is granted to the network ${home}.`]],
  ] as const;
  for (const [object, expected] of steps) {
    for (const query of ["dryRun=All", ""]) {
      const { warnings } = await kube.tryApply(object, { query });
      t.strictSame(selectGains([warnings].flat()), expected);
    }
  }
});

function selectGains(warnings: readonly string[]): readonly string[] {
  return warnings.flatMap(
    (text) => text.match(/(?:Access to|shop\S+ is no longer restricted) .*?\.(?= |"|$)/g) ?? [],
  );
}
