import t, { type Test } from "tap";
import { numbers, StorageCluster, skip } from "./cluster.ts";
import { Databases } from "./databases.ts";

const deletePools = "rm /var/lib/skein/skein-pools/*.img";

t.test("outdated and lost copies", { skip, timeout: 1_200_000 }, async (t) => {
  const cluster = await StorageCluster.start(t);
  const { hosts, watch } = cluster;
  const databases = new Databases(cluster);
  await databases.deploy(
    { "x-copies": { count: 2, every: "1s", max_loss: "8s" } },
    { service: { stop_grace_period: "2s" } },
  );
  const whenWaiting = () =>
    cluster.until("the volume waits", async () => (await databases.view())?.state === "waiting");
  /** The task containers that a host's engine has started since it booted. */
  const listStarts = (number: number, sinceMs = 1_000) =>
    cluster.sh(
      number,
      `docker events --since ${sinceMs / 1_000} --until 0s -f event=start -f label=skein.task`,
    );
  const startBeforePool = (t: Test, number: number) =>
    t.rejects(
      cluster.sh(number, "docker start $(docker ps -aq -f label=skein.task)"),
      /no such file/,
      "the engine cannot start the tasks before their pool is mounted",
    );

  await t.test(
    "a primary whose engine was too early serves its data, and takes it back",
    async (t) => {
      const { primary, standby } = await databases.whenProtected();
      await databases.whenServing();
      // Without a quorum, there is no failover in the meantime.
      hosts.freezeDaemon(standby, "SIGSTOP");
      await cluster.cutPower(primary);
      await cluster.boot(primary, async () => {
        await startBeforePool(t, primary);
        hosts.freezeDaemon(standby, "SIGCONT");
      });
      await databases.whenServing([primary]);
      for (const to of [standby, primary])
        await cluster.skein(`volume move shop_pg --to m${to} --detach`);
      t.strictSame(await databases.verify([primary]), []);
    },
  );

  await t.test("a standby beyond max_loss is promoted only with --accept-loss", async (t) => {
    const { primary, standby, third } = await databases.whenProtected();
    await databases.whenServing();
    await databases.whenReplicated(standby);
    await cluster.cutPower(standby);
    await cluster.until(
      "it is out of sync",
      async () => (await databases.view())?.copies[1]?.isInSync === false,
    );
    t.match((await cluster.trySkein("status")).stdout, /shop_\w+.*degraded/s);
    await cluster.cutPower(primary);
    await cluster.boot(standby);
    await whenWaiting();
    await cluster.until("a leader is elected", async () =>
      [standby, third].includes(await watch.leader(cluster.target)),
    );
    // The third node may still have the standby's report from before its reboot.
    cluster.avoided.add(third);
    await cluster.until("the standby reports its pool", async () =>
      Boolean((await databases.view())?.copies[1]?.pool),
    );
    const failover = "volume failover shop_pg --primary-is-off --yes";
    t.match(await cluster.trySkein(failover), { stderr: /--accept-loss/ });
    t.equal(await listStarts(standby), "");
    t.comment(await cluster.skein(`${failover} --accept-loss`));
    cluster.avoided.clear();
    const lost = await databases.verify([standby]);
    t.ok(lost.length > 0);
    t.strictSame(await databases.olderThanSnapshot(lost), []);

    await t.test("the former primary starts nothing, although it boots alone", async (t) => {
      await cluster.boot(primary, async () => {
        hosts.cut(primary);
        await startBeforePool(t, primary);
      });
      await cluster.until("it has given up on its peers", async () => {
        const nodes = await watch.nodes(primary);
        return nodes.filter(({ status }) => status === "failed").length === 2;
      });
      hosts.heal(primary);
      await databases.whenReplicated(primary);
      t.equal(await listStarts(primary), "");
    });
  });

  await t.test("a primary that boots without its pool file fails over", async (t) => {
    const { primary, standby } = await databases.whenProtected();
    await databases.whenServing();
    await cluster.cutPower(primary);
    await cluster.boot(primary, () => cluster.sh(primary, deletePools));
    t.strictSame(await databases.olderThanSnapshot(await databases.verify([standby])), []);
    await databases.whenReplicated(primary);
    t.equal(await listStarts(primary), "");
  });

  await t.test("after node rm --force, the tasks start on the standby's data", async (t) => {
    const { primary, standby, third } = await databases.whenProtected();
    await databases.whenServing();
    await cluster.cutPower(primary);
    const fromMs = Date.now();
    await whenWaiting();
    t.comment(await cluster.skein(`node rm m${primary} --force --yes`));
    t.strictSame(await databases.olderThanSnapshot(await databases.verify(numbers)), []);
    t.equal(await databases.whenServing(), standby);
    t.equal(await listStarts(third, fromMs), "");
  });
});
