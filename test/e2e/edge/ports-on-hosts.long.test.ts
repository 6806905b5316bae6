import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { listSharedLibraries } from "../../../scripts/demo/image.ts";
import { notLong } from "../../tier.ts";
import { clusterUnavailable, numbers, ProbeCluster } from "../discovery/cluster.ts";
import { failures, probeService } from "../discovery/probe.ts";
import { neighbour } from "../test-hosts.ts";

const programs = ["/usr/sbin/nginx", "/usr/sbin/haproxy"];
const skip =
  notLong ?? clusterUnavailable() ?? (!programs.every(existsSync) && "needs nginx and haproxy");
const timeout = 600_000;
const image = "skein-test/gateways:1";

const nginx = (location: string) => `user root root; daemon off; pid /pid; events {}
http { access_log off; resolver 127.0.0.11; server { listen 80; location / { ${location} } } }`;
const files = {
  "etc/passwd": "root:x:0:0::/:\n",
  "etc/group": "root:x:0:\n",
  "app.conf": nginx("return 200 app;"),
  "gateway.conf": nginx(
    "set $to app; proxy_pass http://$to; sub_filter_types *; sub_filter app gateway;",
  ),
  "haproxy.cfg": `global\n maxconn 50\nresolvers docker\n nameserver dns 127.0.0.11:53
listen web\n bind :80\n server app app:80 resolvers docker init-addr none\n`,
};

async function importGateways(cluster: ProbeCluster): Promise<void> {
  const folder = join(cluster.directory, "gateways");
  for (const name of ["etc", "var/lib/nginx"]) mkdirSync(join(folder, name), { recursive: true });
  const all = new Set([...programs, ...programs.flatMap(listSharedLibraries)]);
  execFileSync("cp", ["--dereference", "--parents", ...all, folder]);
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  await cluster.importImage(image, folder);
}

t.test("published ports on three nodes", { skip, timeout }, async (t) => {
  const cluster = await ProbeCluster.start(t);
  const { hosts, watch } = cluster;
  const outside = cluster.on(neighbour.number);
  const at = (number: number, port: number) => `${hosts.address(number)}:${port}`;
  const both = (...ports: string[]) => ({ ports: ports.flatMap((port) => [port, `${port}/udp`]) });
  const protocols = ["tcp", "udp"] as const;
  const get = async (target: string, host = "other.test") =>
    await outside.run("curl", "-sm8", "--noproxy", "*", "-H", `Host: ${host}`, `http://${target}/`);
  const untilBody = (target: string, body: string) =>
    watch.until(`${target} responds`, 30_000, async () => (await get(target)) === body);

  await t.test(
    "a published port is served on every node, with or without a local replica",
    { timeout },
    async (t) => {
      await cluster.up("plain", {
        services: { web: probeService("serve web 8080", [1], { ports: ["8888:8080"] }) },
      });
      for (const number of numbers) t.equal((await outside.connect(at(number, 8888))).by, "web");
    },
  );

  await t.test(
    "replicas with a fixed host port get a node each, and an extra one reports the conflict",
    { timeout },
    async (t) => {
      const ports = [{ target: 8080, published: 8889, mode: "host" }];
      await cluster.up("fixed", {
        services: { web: probeService("serve web 8080", numbers, { ports }) },
      });
      for (const number of numbers) await cluster.untilReachable(outside, at(number, 8889));
      await cluster.skein("scale", "fixed/web=4", "--detach");
      const why = async () => (await hosts.skein(1, "why", "fixed/web")).stdout;
      await watch.until("the fourth replica is pending", 15_000, async () =>
        (await why()).includes("is pending"),
      );
      t.match(
        await why(),
        /web\.4 is pending:(?:\s+m\d +no +host port 8889\/tcp is in use by \S+){3}/,
      );
      await cluster.skein("down", "-n", "fixed");
    },
  );

  await t.test(
    "each replica gets an ephemeral host port, which is tracked across a restart",
    { timeout },
    async (t) => {
      const more = { ports: ["8080", "8890:8080"], deploy: { replicas: 3 } };
      await cluster.up("free", { services: { web: probeService("serve web 8080", [2], more) } });
      const chosen = async () =>
        (await cluster.tasks("free/web")).flatMap(
          ({ ports }) => String(ports).match(/\d{5}(?=->)/g) ?? [],
        );
      const before = await chosen();
      t.equal(new Set(before).size, 3);
      const { container } = await cluster.task("free/web");
      const connections = await outside.connectDuring(at(1, 8890), async () => {
        await cluster.run(2, "docker", "restart", "--time=0", container);
        await watch.until("the new port is listed", 30_000, async () =>
          (await chosen()).some((port) => !before.includes(port)),
        );
      });
      t.ok(failures(connections).length <= 1, "at most the in-flight connection fails");
      for (const port of await chosen()) await cluster.untilReachable(outside, at(2, Number(port)));
      await cluster.skein("down", "-n", "free");
    },
  );

  await t.test("a port published on one address is served only there", { timeout }, async (t) => {
    const later = hosts.address(77);
    const onHost = { target: 7000, published: 7001, host_ip: hosts.address(3), mode: "host" };
    const services = {
      db: probeService("serve db 7000", [1], both("127.0.0.1:5432:7000")),
      lan: probeService("serve lan 7000", [1], both(`${at(2, 5432)}:7000`, `${later}:5432:7000`)),
      host: probeService("serve host 7000", [1], { "x-machines": undefined, ports: [onHost] }),
    };
    const output = await cluster.up("one", { services });
    t.match(output, "db: port 5432 on 127.0.0.1 of every node");
    t.match(output, `lan: UDP port 5432 on ${hosts.address(2)} of m2`);
    t.match(output, `no node has the address ${later}`);
    await cluster.untilReachable(outside, at(3, 7001));
    t.ok((await cluster.on(3).connect("127.0.0.1:7001")).error, "host mode binds only its address");
    await cluster.signalProxy(2, "KILL");
    await cluster.untilReachable(outside, at(2, 5432), "udp");
    for (const protocol of protocols) {
      for (const number of numbers) {
        t.equal((await cluster.on(number).connect("127.0.0.1:5432", protocol)).by, "db");
        t.equal(
          (await outside.connect(at(number, 5432), protocol)).by,
          number === 2 ? "lan" : undefined,
        );
      }
    }
    await cluster.run(3, "ip", "address", "add", `${later}/32`, "dev", "lo");
    await cluster.untilReachable(outside, `${later}:5432`);
    await cluster.untilReachable(outside, `${later}:5432`, "udp");
  });

  await t.test("large TCP and UDP port ranges are forwarded", { timeout }, async (t) => {
    const ports = ["52000-62000:42000-52000/udp", "21000-23000:42000-44000"];
    const media = probeService("serve media 42000 44000 51054 52000", [1], { ports });
    t.match(
      await cluster.up("long", { services: { media } }),
      "UDP ports 52000-62000 of every node",
    );
    for (const number of [1, 2]) {
      for (const port of [52_000, 61_054, 62_000])
        await cluster.untilReachable(outside, at(number, port), "udp");
      for (const port of [21_000, 23_000]) await cluster.untilReachable(outside, at(number, port));
    }
    t.ok((await outside.connect(at(2, 22_000))).error, "a port without a listener fails");
    await cluster.skein("down", "-n", "long");
  });

  await t.test(
    "nginx and HAProxy share port 80 and resolve names through 127.0.0.11",
    { timeout },
    async (t) => {
      await importGateways(cluster);
      await hosts.signalDaemon(3, "SIGTERM");
      hosts.startDaemon(3, "--names=iptables");
      await cluster.untilHealthy();
      const run = (command: string, on: number, more: object) =>
        probeService("", [on], { image, command, ...more });
      const gateway = "/usr/sbin/nginx -e stderr -c /gateway.conf";
      const services = {
        app: run("/usr/sbin/nginx -e stderr -c /app.conf", 1, { "x-ingress": ["app.test:80"] }),
        gateway: run(gateway, 2, { ports: ["80:80"] }),
        balancer: run("/usr/sbin/haproxy -f /haproxy.cfg", 2, { ports: ["443:80"] }),
      };
      await cluster.up("web", { services });
      for (const number of numbers) await untilBody(at(number, 80), "gateway");
      await untilBody(at(1, 443), "app");
      t.equal(await get(at(2, 80), "app.test"), "app");

      const onHost = run(gateway, 3, { ports: [{ target: 80, published: 80, mode: "host" }] });
      await cluster.up("web", { services: { ...services, gateway: onHost } });
      await untilBody(at(3, 80), "gateway");
      t.equal(await get(at(3, 80), "app.test"), "app");
      t.match(await get(at(2, 80)), "No route matches");
      t.strictSame((await cluster.tasks("web/gateway"))[0]?.ports, ["80->80/tcp"]);
      t.notMatch(await cluster.skein("status"), /127\.0\.0\.11|cannot be bound/);
    },
  );
});
