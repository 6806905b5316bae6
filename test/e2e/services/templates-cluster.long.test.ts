import t from "tap";
import { notLong } from "../../tier.ts";
import { clusterUnavailable, ProbeCluster } from "../discovery/cluster.ts";
import { probeImage } from "../discovery/probe.ts";

const skip = notLong ?? clusterUnavailable() ?? false;

t.test("templates and static addresses on three nodes", { skip, timeout: 230_000 }, async (t) => {
  const cluster = await ProbeCluster.start(t);
  const serving = (name: string) => ({
    image: probeImage,
    command: ["/musl", "serve", name, "80"],
    stop_signal: "KILL",
  });
  const stack = {
    services: {
      store: {
        ...serving("store"),
        hostname: "disk{{.Task.Slot}}",
        volumes: ["slot:/a", "node:/b"],
        deploy: { replicas: 3 },
      },
      fixed: {
        ...serving("fixed"),
        "x-machines": "m2",
        networks: { default: { ipv4_address: "10.77.0.2" } },
      },
      client: { ...serving("client"), "x-machines": "m1", extra_hosts: ["told:10.77.0.2"] },
    },
    volumes: { slot: { name: "s-{{.Task.Slot}}" }, node: { name: "n-{{.Node.Hostname}}" } },
    networks: { default: { ipam: { config: [{ subnet: "10.77.0.0/24" }] } } },
  };
  await cluster.up("shop", stack);
  const client = await cluster.inside("shop/client");
  for (const name of ["disk1", "disk2", "disk3", "tasks.shop_store", "told"]) {
    await t.resolves(cluster.untilReachable(client, `${name}:80`), name);
  }

  const storeNodes = async () => (await cluster.tasks("shop/store")).map(({ node }) => node);
  const before = await storeNodes();
  for (const [i, node] of before.entries()) {
    const volumes = await cluster.run(Number(node.slice(1)), "docker", "volume", "ls", "-q");
    t.strictSame(volumes.trim().split("\n").sort(), [`n-${node}`, `s-${i + 1}`]);
  }
  // Without the other services, the least loaded node is a different one.
  t.match(await cluster.skein("down", "-n", "shop", "--json"), "s-3");
  const { services, ...rest } = stack;
  await cluster.up("shop", { ...rest, services: { store: services.store } });
  t.strictSame(await storeNodes(), before);
});
