import t from "tap";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { notLong } from "../../tier.ts";
import { clusterUnavailable, ProbeCluster } from "../discovery/cluster.ts";
import { balancer } from "./balancer.checks.ts";
import { blog } from "./blog.checks.ts";
import { database } from "./database.checks.ts";
import { dns } from "./dns.checks.ts";
import { files } from "./files.checks.ts";
import { gateway } from "./gateway.checks.ts";
import { git } from "./git.checks.ts";
import { logs } from "./logs.checks.ts";
import { mail } from "./mail.checks.ts";
import { monitoring } from "./monitoring.checks.ts";
import { queue } from "./queue.checks.ts";
import { registry } from "./registry.checks.ts";
import { sensors } from "./sensors.checks.ts";
import { type Check, loadImages, Stack } from "./stack.ts";
import { webapp } from "./webapp.checks.ts";
import { wiki } from "./wiki.checks.ts";

/**
 * The folders in stacks/ are plain Docker Compose or Swarm projects. If one fails, fix Skein, not
 * the project. `SKEIN_STACKS=blog,mail` selects which to run.
 */

const skip = notLong ?? clusterUnavailable() ?? longPackagesMissing() ?? false;
const timeout = 1_800_000;

const stacks: Readonly<Record<string, readonly [Check, string]>> = {
  blog: [blog, "WordPress keeps posts in MariaDB, and uploads in a directory"],
  files: [files, "a WebDAV server has its users in Postgres, a cache, and cron on its files"],
  monitoring: [monitoring, "Prometheus discovers an agent on each node, and raises an alert"],
  webapp: [webapp, "an application is built from source, migrated, rebuilt and rolled back"],
  mail: [mail, "Postfix and Dovecot serve mail on seven ports, alongside a DNS server"],
  queue: [queue, "workers scale up and down with their hooks, and lose no job"],
  git: [git, "cgit shows commits pushed over SSH"],
  gateway: [gateway, "nginx on ports 80 and 443 proxies to another project's site"],
  dns: [dns, "dnsmasq filters Unbound's answers"],
  sensors: [sensors, "Mosquitto keeps users and messages for a client on the host network"],
  wiki: [wiki, "DokuWiki's pages are edited both by visitors and locally"],
  database: [database, "Postgres listens on loopback only, and is pooled, backed up and moved"],
  registry: [registry, "a registry has its certificate and changing users from secrets"],
  logs: [logs, "rsyslog collects from engines and from outside"],
  balancer: [balancer, "HAProxy on each node discovers the replicas, and survives a bad config"],
};

t.setTimeout(timeout);

t.test("whole stacks run unchanged on three nodes", { skip, timeout }, async (t) => {
  const chosen = (process.env["SKEIN_STACKS"]?.split(",") ?? Object.keys(stacks)).map((name) => {
    const stack = stacks[name];
    if (!stack) throw new Error(`SKEIN_STACKS: ${name} is not one of ${Object.keys(stacks)}`);
    return [name, ...stack] as const;
  });
  const cluster = await ProbeCluster.start(t, { firstDaemon: [] });
  await loadImages(
    cluster,
    chosen.map(([name]) => name),
  );

  for (const [name, check, job] of chosen) {
    await t.test(`${name}: ${job}`, { timeout }, async (t) => {
      const stack = Stack.copy(t, cluster, name);
      try {
        await check(t, stack);
      } catch (error) {
        t.comment(await stack.skein("ps").catch(String));
        t.comment(await stack.skein("logs", "--tail=20").catch(String));
        throw error;
      } finally {
        await stack.down();
      }
    });
  }
});
