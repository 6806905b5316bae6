import t from "tap";
import { ClusterObserver } from "../cluster-observer.ts";
import { dependentSteps } from "../steps.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** Follows the guide for a VPN, which is a second network here, and then changes a node's address. */

const skip = testHostsUnavailable() ?? false;
const timeoutMs = 60_000;

t.setTimeout(400_000);
t.test("nodes that join over a VPN stay on it", { skip, timeout: 400_000 }, async (t) => {
  await using hosts = await TestHosts.start(2);
  const watch = new ClusterObserver(t, hosts, [1, 2]);
  const step = dependentSteps(t);
  const shell = (number: number, script: string) => {
    const { status, stderr } = hosts.exec(number, ["sh", "-ec", script]);
    if (status !== 0) throw new Error(`${script}: ${stderr}`);
  };
  const addressOfSecond = async () =>
    (await watch.nodes(1)).find(({ name }) => name === "m2")?.address;
  const untilAddressIs = (address: string) =>
    watch.until(`m2 has ${address}`, timeoutMs, async () => (await addressOfSecond()) === address);
  const closedPort = "INPUT -d 100.64.0.22 -p tcp --dport 7946 -j DROP";

  await step("a node that joins through a VPN address advertises its own", async (t) => {
    for (const number of [1, 2]) shell(number, `ip address add 100.64.0.${number}/24 dev eth0`);
    await watch.startCluster({ members: [1], flags: ["--advertise", "100.64.0.1:7946"] });
    const token = (await watch.skein(1, "token", "create")).stdout.trim();
    hosts.startDaemon(2, "--join", "100.64.0.1:7946", "--token", token);
    await watch.untilReady();
    t.equal(await addressOfSecond(), "100.64.0.2:7946");
  });

  await step("it does not move to an address whose cluster port is closed", async (t) => {
    shell(
      2,
      `iptables -I ${closedPort}
      ip address del 100.64.0.2/24 dev eth0; ip address add 100.64.0.22/24 dev eth0`,
    );
    await watch.until("no peer has confirmed the address", timeoutMs, () =>
      /100\.64\.0\.22.*keeping the advertised address/.test(hosts.daemonLog(2)),
    );
    t.equal(await addressOfSecond(), "100.64.0.2:7946");
  });

  await step("it moves once the port is open, and returns to its former address", async (t) => {
    shell(2, `iptables -D ${closedPort}`);
    await untilAddressIs("100.64.0.22:7946");
    shell(2, "ip address add 100.64.0.2/24 dev eth0");
    await untilAddressIs("100.64.0.2:7946");
    await watch.untilReady();
    t.pass("both nodes are ready");
  });
});
