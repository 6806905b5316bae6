// A floating address on two Debian hosts, with their distribution's keepalived.

import t from "tap";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { notLong } from "../../tier.ts";
import { until } from "../../until.ts";
import { type DebianHost, DebianHosts, startCluster } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { findOrBuildPackage } from "./workstation.ts";

const options = { skip: notLong ?? debianHostPackagesMissing() ?? false, timeout: 1_800_000 };
t.setTimeout(options.timeout);

const proxyPid = "$(ss -Hltnp sport = 7946 | grep -oP 'pid=\\K\\d+' | head -n 1)";

t.test("a floating address on Debian 13", options, async (t) => {
  const deb = findOrBuildPackage(shortDirectory(t));
  await using pool = new DebianHosts("server");
  const address = pool.spareAddress;
  const add = async (name: string) => {
    const host = await pool.add(name);
    await host.copy(deb, "/root/skein.deb");
    await host.must("apt-get install -y ./skein.deb keepalived");
    return host;
  };
  const [a, b] = await Promise.all([add("a"), add("b")]);
  const holds = async (host: DebianHost) => (await host.must(`ip addr show to ${address}`)) !== "";
  const movesTo = (to: DebianHost, from: DebianHost) =>
    until(
      `only ${to.name} holds the address`,
      async () => (await holds(to)) && !(await holds(from)),
      {
        pollMs: 500,
        describe: () => from.must("tail -n 30 /var/lib/skein/keepalived.log"),
      },
    );
  await startCluster([a, b]);
  await a.must(`skein node address set ${address}`);
  await until("a node holds the address", async () => (await holds(a)) || (await holds(b)));
  const [first, second] = (await holds(a)) ? [a, b] : [b, a];
  await second.eventually("grep -q 'Entering BACKUP' /var/lib/skein/keepalived.log");

  await t.test("it leaves a drained node", options, async (t) => {
    await a.must(`skein node drain -d ${first.name}`);
    await t.resolves(movesTo(second, first));
    await a.must(`skein node resume ${first.name}`);
  });

  await t.test("it leaves a node whose proxy hangs", options, async (t) => {
    // The daemon would replace the proxy.
    await second.must(`systemctl stop skein; kill -STOP ${proxyPid}`);
    await t.resolves(movesTo(first, second));
    await second.must(`kill -CONT ${proxyPid}; systemctl start skein`);
  });

  await t.test("doctor accepts Debian's programs, and names an old one", options, async (t) => {
    t.notMatch(await a.eventually("skein doctor"), /too old|newer than/);
    const script = "#!/bin/sh\\necho Keepalived v2.0.19 >&2\\n";
    await b.must(`printf '${script}' | install /dev/stdin /usr/local/sbin/keepalived`);
    t.match(await a.shell("skein doctor"), {
      status: 1,
      stdout: "problem: keepalived 2.0.19 on b is too old.",
    });
  });
});
