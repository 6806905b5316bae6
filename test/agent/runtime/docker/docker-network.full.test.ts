import t from "tap";
import { buildDnsSettings } from "../../../../src/agent/runtime/io/docker/container-dns.ts";
import { openDockerRuntime } from "../../../../src/agent/runtime/io/docker/docker-runtime.ts";
import { withVerifiedPid } from "../../../../src/agent/runtime/io/docker/streams/verify-pid.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import type { EngineOptions } from "../../../../src/model/spec/index.ts";
import { containerRequest, contractOwner, taskTemplate } from "../container-runtime.contract.ts";
import { testImage, whyNoDocker } from "../docker-fixture.ts";
import { createNetworkHarness, discovery } from "../network-harness.ts";

const skip = (await whyNoDocker()) ?? false;
const settings = "grep '^[a-z]' /etc/resolv.conf | grep -vx 'search .' | sort";
const running = (script: string) => ({
  image: testImage,
  command: ["sh", "-c", `${script}; echo ready; exec sleep 1000`],
});

t.test("cluster names are resolved before the service's search domains", async (t) => {
  const optionsOf = (engine: EngineOptions, network: string) =>
    buildDnsSettings({ ...containerRequest(taskTemplate({ engine })), discovery }, network)
      ?.DnsOptions;
  const dnsSearch = ["corp.test"];
  t.strictSame(optionsOf({ dnsSearch }, "bridge"), ["ndots:0"]);
  t.strictSame(
    optionsOf({ dnsSearch }, "own"),
    ["attempts:2"],
    "the engine handles this on user-defined networks",
  );
  t.strictSame(optionsOf({ dnsSearch, dnsOptions: ["ndots:2"] }, "bridge"), ["ndots:2"]);
  t.strictSame(optionsOf({ dnsOptions: ["ndots:0", "edns0"] }, "host"), ["edns0", "ndots:5"]);
});

t.test("container networks", { skip, timeout: 90_000 }, async (t) => {
  const runtime = await openDockerRuntime({ ...contractOwner, logger: silentLogger, clock });
  const start = createNetworkHarness(t, runtime);

  t.test("a pod uses only the cluster's resolver, and reports its listening ports", async (t) => {
    const main = await start({
      ...running("httpd -p 81; httpd -p 0.0.0.0:80; httpd -p 127.0.0.1:82"),
      exposedPorts: [83],
      engine: { dnsServers: ["192.0.2.1"] },
    });
    const [address, hostname] = (await main.shell("hostname -i; hostname")).split("\n");
    const { pid, ...network } = main.network ?? {};
    t.strictSame(network, { address, hostname, hasNames: true, tcp: [80, 81], udp: [] });
    t.type(pid, "number");
    const sidecar = await start(running("true"), { networkOf: main.id });
    t.equal(sidecar.network, undefined);
    t.equal(
      await sidecar.shell(`${settings}; echo $SKEIN_TASK_ADDRESS`),
      "nameserver 198.18.0.1\noptions attempts:2\n198.18.1.7",
    );
  });

  t.test(
    "a host-network container gets a client search domain, and reports only its own sockets",
    async (t) => {
      const port = 10_000 + (process.pid % 5_000);
      const { network, shell } = await start({
        ...running(`httpd -h /bin -p 127.0.0.1:${port}`),
        exposedPorts: [port],
        networkMode: "host",
      });
      t.equal(
        await shell(settings),
        `nameserver 198.18.0.1\noptions ndots:5\nsearch ${discovery.clientDomain}`,
      );
      t.strictSame(
        [network?.address, network?.hostname, network?.tcp],
        [undefined, undefined, [port]],
      );
      t.strictSame(network?.sockets?.[0], {
        protocol: "tcp",
        target: port,
        address: "127.0.0.1",
        port,
      });
    },
  );

  t.test("a container without a network reports none", async (t) => {
    const { network, shell } = await start({ ...running("true"), networkMode: "none" });
    t.equal(network, undefined);
    t.notMatch(await shell("ls /sys/class/net"), "eth0");
  });

  t.test("a pid outside the container's cgroup is not accepted", async (t) => {
    const all = await runtime.list({ signal: AbortSignal.timeout(10_000) });
    t.ok(all.length > 0);
    for (const { pid: _pid, ...container } of all) {
      t.equal((await withVerifiedPid({ container, enginePid: process.pid })).pid, undefined);
    }
  });
});
