import { join } from "node:path";
import t from "tap";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { testHostsUnavailable } from "../test-hosts.ts";
import { Fleet, numbers } from "./fleet.ts";
import { build, faults, ownVersion, pack } from "./packages.ts";

const options = { skip: notLong ?? testHostsUnavailable() ?? false, timeout: 900_000 };
t.setTimeout(3 * options.timeout);

const all = (version: string) => numbers.map(() => version);
const verifiedNodes = (stderr: string) =>
  [...stderr.matchAll(/^(m\d): verifying/gm)].map(([, name]) => name);
const crashed = (version: string) =>
  new RegExp(
    String.raw`failed on (m\d): it exited with status 1 \(Error: planted\)\. \1 is back on ${version}`,
  );

async function untilOnly(fleet: Fleet, version: string): Promise<void> {
  for (const number of numbers) {
    await fleet.watch.until(
      `m${number} has one daemon and one proxy, of ${version}`,
      120_000,
      async () => (await fleet.processes(number)).join() === `daemon ${version},proxy ${version}`,
    );
  }
}

t.test("five nodes are upgraded and rolled back under load", { ...options }, async (t) => {
  const built = await build(join(shortDirectory(t), "new"));
  const fleet = await Fleet.start(t, built);
  const good = pack(built, "9.0.0");
  const leader = (await fleet.watch.nodes(1)).find(({ role }) => role === "leader")?.name;
  t.match(
    (await fleet.upgrade(good, "--dry-run")).stdout,
    new RegExp(`\n${leader} +${ownVersion} +9.0.0\\S+ +cluster\n$`),
    "the leader is last",
  );

  await fleet.expectZeroDowntime(t, async () => {
    const first = fleet.upgrade(good);
    await fleet.watch.until("one node is being verified", 120_000, async () =>
      (await fleet.versions()).includes("9.0.0,trial"),
    );
    t.match(await fleet.upgrade(good), { status: 7, stderr: /Another upgrade is in progress/ });
    first.child.kill("SIGINT");
    t.match(await first, { status: 130, stderr: /The same command resumes/ });
    const { status, stderr } = await fleet.upgrade(good);
    t.equal(status, 0, stderr);
    t.strictSame(await fleet.versions(), all("9.0.0"));
    await untilOnly(fleet, "9.0.0");
  });
  t.match(
    (await fleet.hosts.skein(3, "--version")).stdout,
    /^9\.0\.0\+/,
    "the CLI is upgraded too",
  );

  await fleet.expectZeroDowntime(t, async () => {
    const { status, stderr } = await fleet.upgrade("--rollback");
    t.equal(status, 0, stderr);
    t.strictSame(await fleet.versions(), all(ownVersion));
    await untilOnly(fleet, "installed");
  });
  t.equal((await fleet.hosts.skein(3, "--version")).stdout, `${ownVersion}\n`);
});

t.test(
  "a bad package reaches only one node, which reverts automatically",
  { ...options },
  async (t) => {
    const built = await build(join(shortDirectory(t), "new"));
    const fleet = await Fleet.start(t, built);
    const { hosts, watch } = fleet;
    const hanging = pack(built, "9.0.3", { fault: faults.hangs });
    /** Returns the number of the host on which it hangs. */
    async function leaveHanging(signal: NodeJS.Signals): Promise<number> {
      const run = fleet.upgrade(hanging);
      let found = 0;
      await watch.until("it is being verified", 120_000, async () => {
        found = 1 + (await watch.nodes(1)).findIndex(({ status }) => status === "failed");
        return found > 0 && (await fleet.processes(found)).includes("daemon 9.0.3");
      });
      run.child.kill(signal);
      await run;
      return found;
    }

    await fleet.expectZeroDowntime(t, async () => {
      const crash = await fleet.upgrade(pack(built, "9.0.1", { fault: faults.crashes }));
      t.match(crash, { status: 1, stderr: crashed(ownVersion) });
      t.equal(verifiedNodes(crash.stderr).length, 1);
      t.match(await fleet.upgrade(pack(built, "9.0.2", { fault: faults.hasNoProxy })), {
        status: 1,
        stderr: /its proxy did not take over: it exited with status 3/,
      });
      t.match(await fleet.upgrade(pack(built, "9.0.4", { fault: faults.hangsLater })), {
        status: 1,
        stderr: new RegExp(String.raw`it stopped responding\. m\d is back on ${ownVersion}`),
      });
      await leaveHanging("SIGINT");
      await fleet.watch.untilReady();
      await untilOnly(fleet, "installed");
    });

    const victim = await leaveHanging("SIGKILL");
    await hosts.kill(victim);
    await hosts.start(victim);
    hosts.startDaemon(victim);
    await fleet.watch.untilReady();
    t.strictSame(await fleet.versions(), all(ownVersion), "also after a power loss");
    t.match(hosts.daemonLog(victim), /went down during verification/);
  },
);
