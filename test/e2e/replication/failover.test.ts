import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { randomBelow, seededRandom, shellQuote } from "../../../src/lib/index.ts";
import { formatBytes } from "../../../src/lib/units.ts";
import { freshSeed, isLong } from "../../tier.ts";
import { databaseImage, StorageCluster, skip } from "./cluster.ts";
import { type Commit, checks, Databases, findMissing } from "./databases.ts";

const rounds = Number(process.env["SKEIN_ROUNDS"] ?? (isLong ? 20 : 1));
/** Incompressible, so that a full copy shows in the network's counters. */
const ballastBytes = 32 << 20;

t.test("automatic failover", { skip, timeout: 2_300_000 }, async (t) => {
  const cluster = await StorageCluster.start(t);
  const { hosts } = cluster;
  const databases = new Databases(cluster);
  // A shorter grace period shortens the lease.
  await databases.deploy({ "x-copies": 2 }, { service: isLong ? {} : { stop_grace_period: "2s" } });

  /** Opens the diverged snapshot as the guide says, and returns the commits that it lacks. */
  async function salvage(number: number, commits: readonly Commit[]): Promise<readonly Commit[]> {
    const missing: Commit[] = [];
    const start = "serve-postgres >&2 & until pg_isready -q; do kill -0 $!; sleep 0.2; done";
    for (const [name, volume, before] of [
      ["postgres", "pg", start],
      ["sqlite", "lite", ":"],
    ] as const) {
      await cluster.skein(
        `volume restore shop_${volume} --snapshot diverged --as shop_old_${volume} --yes`,
      );
      const script = shellQuote(`${before}; ${checks[name]}`);
      const run = `docker run --rm --network none -v shop_old_${volume}:/${volume} ${databaseImage} sh -ec ${script}`;
      missing.push(...findMissing(commits, name, await cluster.sh(number, run)));
    }
    await cluster.skein("volume rm shop_old_pg shop_old_lite --yes");
    await cluster.skein("volume snapshot shop_pg --rm diverged --yes");
    return missing;
  }

  await t.test("a power loss loses no commit older than the promoted snapshot", async (t) => {
    const seed = freshSeed();
    const random = seededRandom(seed);
    t.comment(`SIM_FROM=${seed}`);
    await databases.exec(
      await databases.whenServing(),
      "sqlite",
      `head -c ${ballastBytes} /dev/urandom >/lite/ballast`,
    );
    for (let round = 1; round <= rounds; round++) {
      const { primary, standby } = await databases.whenProtected();
      await databases.whenServing();
      if (round === 1) await databases.whenReplicated(standby);
      await sleep(randomBelow(random, 5_000));
      const fromMs = Date.now();
      await cluster.cutPower(primary);
      if (round % 2 === 0) {
        await cluster.cutPower(standby);
        await cluster.boot(standby);
      }
      await databases.whenServing([standby]);
      const outageMs = Date.now() - fromMs;
      const lost = await databases.verify([standby]);
      t.strictSame(await databases.olderThanSnapshot(lost), [], `round ${round}`);
      t.comment(
        `serving after ${outageMs} ms, without the last ${fromMs - Math.min(fromMs, ...lost.map(({ atMs }) => atMs))} ms`,
      );

      // The stream then clones from a snapshot that its receiver took itself.
      await databases.exec(standby, "sqlite", "cd /lite; cp --reflink ballast new; mv new ballast");
      await cluster.boot(primary);
      await databases.whenReplicated(primary);
      const received = Number(await cluster.sh(primary, "awk '/eth0/ { print $2 }' /proc/net/dev"));
      t.ok(received < ballastBytes, `the former primary catches up with ${formatBytes(received)}`);
      if (lost.length > 0)
        t.strictSame(
          await salvage(primary, lost),
          [],
          `it has kept the ${lost.length} lost commits`,
        );
    }
  });

  const faults = {
    "is cut off": [(n: number) => hosts.cut(n), (n: number) => hosts.heal(n)],
    "has its daemon stopped": [
      (n: number) => hosts.freezeDaemon(n, "SIGSTOP"),
      (n: number) => hosts.freezeDaemon(n, "SIGCONT"),
    ],
  } as const;
  for (const [fault, [begin, end]] of Object.entries(faults)) {
    await t.test(`two writers never overlap if the primary ${fault}`, async (t) => {
      const { primary, standby } = await databases.whenProtected();
      await databases.whenServing([primary]);
      const fromMs = Date.now();
      cluster.avoided.add(primary);
      begin(primary);
      // The client on its host still reaches it.
      await databases.whenServing([primary]);
      await databases.whenServing([standby]);
      t.strictSame(cluster.watch.allContainers([primary]), []);
      end(primary);
      await databases.whenReplicated(primary);
      cluster.avoided.clear();
      const commits = databases.commits.filter(({ atMs }) => atMs > fromMs);
      const lastMs = commits.findLast(({ server }) => server === primary)?.atMs ?? Number.NaN;
      const firstMs = commits.find(({ server }) => server === standby)?.atMs ?? Number.NaN;
      t.ok(
        lastMs < firstMs,
        `the first writer ended ${firstMs - lastMs} ms before the second began`,
      );
      t.strictSame(await databases.olderThanSnapshot(await databases.verify([standby])), []);
    });
  }
});
