import t from "tap";
import { clusterUnavailable, ProbeCluster } from "./cluster.ts";
import { examples } from "./examples.checks.ts";
import { fallbacks } from "./fallbacks.checks.ts";
import { faults } from "./faults.checks.ts";
import { isolation, startupIsolation } from "./isolation.checks.ts";
import { resolving } from "./resolving.checks.ts";
import { blog, shop } from "./shop.ts";
import { traffic } from "./traffic.checks.ts";

/**
 * Runs the `*.checks.ts` suites on one shared cluster, which is slower to start than most of them.
 */

const skip = clusterUnavailable() ?? false;
const timeout = 600_000;

t.test("service discovery on three nodes", { skip, timeout }, async (t) => {
  const cluster = await ProbeCluster.start(t);
  await Promise.all([cluster.up("shop", shop(3)), cluster.up("blog", blog)]);
  for (const checks of [
    resolving,
    traffic,
    isolation,
    startupIsolation,
    examples,
    faults,
    fallbacks,
  ]) {
    await t.test(checks.name, { timeout }, (t) => checks(t, cluster));
  }
});
