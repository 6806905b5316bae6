import t from "tap";
import type { ClusterState } from "../../../../src/model/state/index.ts";
import { activeRules } from "../../../../src/model/state/routes/active-rules.ts";
import { RouteBatcher } from "../../../../src/proxy/controller/route-batch.ts";
import type { Document } from "../../../features/kubernetes/harness.ts";
import { config, core, withMetadata } from "./manifests.ts";
import { SyncedCluster } from "./synced-cluster.ts";

const allowList = { "nginx.ingress.kubernetes.io/whitelist-source-range": "192.0.2.0/24" };

function route(name: string, paths: readonly string[], annotations = {}, host = "shop.test") {
  const backend = { service: { name: "web", port: { number: 80 } } };
  const http = { paths: paths.map((path) => ({ path, pathType: "Prefix", backend })) };
  const spec = { rules: [{ host, http }] };
  const ingress = core("Ingress", name, { apiVersion: "networking.k8s.io/v1", spec });
  return withMetadata(ingress, { annotations });
}

const open = route("web", ["/"]);
const admin = route("admin", ["/admin"], allowList);

/** Whether `/admin` is left to the route for `/`. */
function isAdminOpen(state: ClusterState): boolean {
  const paths = [...activeRules(state).values()].map(({ path }) => path);
  return paths.includes("/") && !paths.includes("/admin");
}

/** Syncs each commit, and returns the state before each write and at the end. */
async function recordStates(commits: readonly (readonly Document[])[]) {
  await using shop = await SyncedCluster.start();
  const states: ClusterState[] = [];
  shop.beforeWrite = () => void states.push(shop.kube.cluster.state);
  for (const objects of commits) {
    // The second sync prunes what has waited for the first.
    await shop.sync(objects);
    await shop.sync(objects);
  }
  return { states: [...states, shop.kube.cluster.state], objects: shop.objects };
}

const laterWave = { ...allowList, "argocd.argoproj.io/sync-wave": "5" };
const histories: Readonly<Record<string, readonly (readonly Document[])[]>> = {
  "is created after the open one": [[open, admin]],
  "is in a later wave": [[open, route("admin", ["/admin"], laterWave)]],
  "has an open path below it": [[route("web", ["/", "/admin/health"]), admin]],
  "is below a wildcard host": [[route("web", ["/"], {}, "*.test"), admin]],
  "arrives as another route widens": [[route("web", ["/shop"])], [open, admin]],
  "is renamed": [
    [open, admin],
    [open, route("private", ["/admin"], allowList)],
  ],
  "is removed with the open one": [[open, admin], [config("rest")]],
  "is newer than the open one, and removed with it": [
    [route("web", ["/shop"])],
    [open, admin],
    [config("rest")],
  ],
};

for (const [name, commits] of Object.entries(histories)) {
  t.test(`a restricted path is never open when its route ${name}`, async (t) => {
    const { states, objects } = await recordStates(commits);
    t.strictSame(states.filter(isAdminOpen).length, 0);
    const last = commits.at(-1)?.map(({ kind, metadata }) => `${kind}/${metadata?.name}`);
    t.strictSame(objects, last?.toSorted(), "the last commit is applied");
  });
}

t.test("proxies get routes that are written in a row together", async (t) => {
  await using shop = await SyncedCluster.start();
  const batcher = new RouteBatcher();
  const select = (nowMs: number) => batcher.select(shop.kube.cluster.state, nowMs);
  const countRules = (nowMs: number) => activeRules(select(nowMs).state).size;
  select(0);
  await shop.sync([config("first")]);
  t.equal(select(0).state, shop.kube.cluster.state, "other changes do not wait");
  await shop.sync([open]);
  t.equal(countRules(0), 0);
  await shop.sync([open, admin]);
  t.equal(countRules(900), 0);
  t.equal(select(1_500).retryInMs, 400);
  t.equal(countRules(1_900), 2, "both take effect after a pause");

  const routes = [open, admin];
  for (const nowMs of [2_000, 2_900, 3_800, 4_700]) {
    routes.push(route(`r${nowMs}`, [`/${nowMs}`]));
    await shop.sync(routes);
    t.equal(countRules(nowMs), 2);
  }
  t.equal(countRules(5_000), 6, "constant changes delay them by three seconds at most");
});
