import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { notLong } from "../../tier.ts";
import { clusterUnavailable, ProbeCluster } from "./cluster.ts";
import { loadPrograms, programService, query } from "./programs.ts";

const skip = notLong ?? clusterUnavailable() ?? longPackagesMissing() ?? false;
const idleMs = 20 * 60_000;
const timeout = idleMs + 600_000;
t.setTimeout(timeout);

t.test(
  "local and cross-node pooled connections survive 20 idle minutes",
  { skip, timeout },
  async (t) => {
    const cluster = await ProbeCluster.start(t);
    await loadPrograms(cluster);
    const services = {
      client: programService("/musl serve client", [1]),
      db: programService("sh /postgres.sh", [2]),
      near: programService("pgbouncer /pgbouncer.ini", [2]),
      far: programService("pgbouncer /pgbouncer.ini", [3]),
    };
    await cluster.up("shop", { services });
    const client = await cluster.inside("shop/client");
    await cluster.watch.until(
      "Postgres responds",
      60_000,
      async () => (await query(client, "db", "select 1")) === "1",
    );
    // A pool would silently replace a lost connection, which shows as a new server pid.
    const processes = () =>
      Promise.all(
        ["near", "far"].map((pool) => query(client, `${pool}:6432`, "select pg_backend_pid()")),
      );
    const before = await processes();
    for (const id of before) t.match(id, /^\d+$/);
    await sleep(idleMs);
    const idle = `select count(*) from pg_stat_activity where state_change < now() - interval '${idleMs} ms'`;
    t.equal(await query(client, "db", idle), "2", "both connections stayed idle");
    t.strictSame(await processes(), before);
  },
);
