// Emulates a WAN between test hosts. The delay is added in user space, as many kernels lack netem.

import { join } from "node:path";
import { neighbour } from "../../test/e2e/test-hosts.ts";
import { type ClusterTestbed, runOn } from "./cluster-testbed.ts";
import { retryUntilSuccess } from "./orchestrate-testbed.ts";

const roundTripMs = 80;
const lossPerMille = 5;
const rate = "50mbit";

/** Puts a slow, lossy wire between each host and the switch. Disposal disconnects the hosts. */
export async function startWan(
  testbed: ClusterTestbed,
  hosts: readonly number[],
): Promise<Disposable> {
  using processes = new DisposableStack();
  const onSwitch = (script: string) => runOn(testbed, neighbour.number, "sh", "-ec", script);
  const start = (...argv: readonly string[]) => {
    const child = testbed.hosts.open(neighbour.number, argv);
    for (const output of [child.stdout, child.stderr]) output.resume();
    processes.defer(() => child.kill("SIGKILL"));
  };
  // The hubs pass packets as datagrams, and would drop bursts.
  await onSwitch("echo 4096 > /proc/sys/net/unix/max_dgram_qlen");
  for (const host of hosts) {
    const [near, far, hub] = [`near${host}`, `far${host}`, join(testbed.directory, `hub${host}`)];
    await onSwitch(`
      ip link add br${host} up type bridge
      for tap in ${near} ${far}; do
        ip tuntap add $tap mode tap
        ip link set $tap txqueuelen 10000 up
        tc qdisc add dev $tap root tbf rate ${rate} burst 32k latency 50ms
      done
      ip link set m${host} master br${host}
      ip link set ${near} master br${host}
      ip link set ${far} master lan`);
    start("vde_switch", "--hub", "--tap", near, "--sock", hub);
    const probe = async () => void (await onSwitch(`test -S ${hub}/ctl`));
    await retryUntilSuccess("vde_switch did not start", probe, testbed);
    // A round trip crosses two wires twice.
    start("wirefilter", "-v", `${hub}:tap://${far}`, "-d", String(roundTripMs / 4));
    await configureHost(testbed, host, hosts);
  }
  return processes.move();
}

/** Drops incoming packets at random, and selects Linux's default congestion control. */
async function configureHost(
  testbed: ClusterTestbed,
  host: number,
  hosts: readonly number[],
): Promise<void> {
  const rules = `add table inet wan
    add chain inet wan loss { type filter hook prerouting priority -400; }
    add rule inet wan loss iifname eth0 numgen random mod 1000 < ${lossPerMille} drop`;
  await runOn(testbed, host, "nft", rules);
  for (const peer of hosts.filter((each) => each !== host)) {
    const route = [testbed.hosts.address(peer), "dev", "eth0", "congctl", "cubic"];
    await runOn(testbed, host, "ip", "route", "add", ...route);
  }
}
