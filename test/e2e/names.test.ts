import t from "tap";
import { Cluster, clusterUnavailable } from "./names/cluster.ts";
import { examples } from "./names/examples.checks.ts";
import { fallbacks } from "./names/fallbacks.checks.ts";
import { faults } from "./names/faults.checks.ts";
import { resolving } from "./names/resolving.checks.ts";
import { firstMoments, separation } from "./names/separation.checks.ts";
import { blog, shop } from "./names/shop.ts";
import { traffic } from "./names/traffic.checks.ts";

/** The checks are in names/. They share one cluster, which takes longer to make than most of them. */

const skip = clusterUnavailable() ?? false;
const timeout = 600_000;

t.test("services find each other on three machines", { skip, timeout }, async (t) => {
  const cluster = await Cluster.start(t);
  await Promise.all([cluster.up("shop", shop(3)), cluster.up("blog", blog)]);
  for (const checks of [
    resolving,
    traffic,
    separation,
    firstMoments,
    examples,
    faults,
    fallbacks,
  ]) {
    await t.test(checks.name, { timeout }, (t) => checks(t, cluster));
  }
});
