import { spawn } from "node:child_process";
import { once } from "node:events";
import { globSync } from "node:fs";
import t from "tap";
import type { Pool, Snapshot } from "../../../../src/features/replication/pool.ts";
import { notLong } from "../../../tier.ts";
import { createPrimary, createStandby, options, ship, takeSnapshot } from "../pool.contract.ts";
import { BtrfsHost, isolateMounts, sh } from "./btrfs-host.ts";

const [bin] = globSync("/usr/lib/postgresql/*/bin");
const skip = notLong ?? (bin === undefined ? "needs postgresql" : await isolateMounts());
const snapshots = Number(process.env["SKEIN_ROUNDS"] ?? 100);

const asPostgres = `setpriv --reuid postgres --regid postgres --clear-groups ${bin}`;
const balances = `select sum(abalance) from pgbench_accounts union select sum(bbalance) from pgbench_branches
  union select coalesce(sum(delta), 0) from pgbench_history`;

/** Starts a server that listens only on a socket in its data directory. */
function startPostgres(pool: Pool) {
  const data = pool.pathOf("data");
  const settings = `-c listen_addresses= -k ${data} -c recovery_init_sync_method=syncfs -c jit=off`;
  sh(
    data,
    `rm -f postmaster.pid .s.PGSQL.*; ${asPostgres}/pg_ctl start -D . -l log -o '${settings}'`,
  );
  const client = (program: string) => `${bin}/${program} -h ${data} -U postgres`;
  return {
    client,
    query: (sql: string) => sh("/", `${client("psql")} -XAtc "${sql}"`),
    [Symbol.dispose]: () => void sh(data, `${asPostgres}/pg_ctl stop -D . -m immediate`),
  };
}

t.test(
  "PostgreSQL with its WAL on a second volume recovers from every snapshot",
  { skip, timeout: 2_000_000 },
  async (t) => {
    const [a, b] = [new BtrfsHost(t, { size: "3G" }), new BtrfsHost(t, { size: "3G" })];
    const [primary, standby] = [await createPrimary(a, 2 ** 31), await createStandby(b, 2 ** 31)];
    await primary.putVolume("wal", undefined, options);
    for (const { directory } of [a, b]) sh(directory, "chmod 711 . data/skein-pools");
    sh(
      `${a.mountPoint}/live`,
      `chown postgres data wal
    ${asPostgres}/initdb --data-checksums --auth trust --no-locale --no-sync --waldir $PWD/wal data
    ln -sfn ../wal data/pg_wal`,
    );
    using server = startPostgres(primary);
    sh("/", `${server.client("pgbench")} --initialize postgres`);
    using load = spawn("sh", [
      "-c",
      `exec ${server.client("pgbench")} -n -c4 -R200 -T2000 -P1 postgres`,
    ]);
    await once(load.stderr, "data");
    // Checkpoints write pages whose log a torn snapshot would lack.
    using checkpoints = spawn("sh", ["-c", `exec ${server.client("psql")} -X >/dev/null`]);
    checkpoints.stdin.write("checkpoint \\watch 0.3\n");
    const countCommits = "select count(*) from pgbench_history";
    let base: Snapshot | undefined;
    for (let round = 1; round <= snapshots; round++) {
      const committed = Number(server.query(countCommits));
      const snapshot = await takeSnapshot(primary);
      await ship(primary, standby, snapshot, base);
      await standby.deleteLive(options);
      await standby.createLive(2, snapshot, options);
      using recovered = startPostgres(standby);
      sh(
        "/",
        `${recovered.client("pg_amcheck")} --install-missing --heapallindexed -s public postgres`,
      );
      t.match(recovered.query(balances), /^-?\d+$/, `snapshot ${round}: the balances agree`);
      t.ok(Number(recovered.query(countCommits)) >= committed, `it has ${committed} commits`);
      if (base) for (const pool of [primary, standby]) await pool.deleteSnapshots([base], options);
      base = snapshot;
    }
    t.strictSame([load.exitCode, checkpoints.exitCode], [null, null], "the load ran throughout");
  },
);
