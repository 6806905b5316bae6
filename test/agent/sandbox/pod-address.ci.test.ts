// The pod address in a real network namespace, with each firewall tool.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { assignAddress } from "../../../src/agent/runtime/io/docker/address/assign-address.ts";
import { toolEnvironment } from "../../../src/lib/io/run-tool.ts";

const skip = spawnSync("unshare", ["--net", "true"]).status !== 0 && "needs root";
const addresses = { task: "198.18.0.9", bridge: "192.0.2.2" };

const servers = `
  const udp = dgram.createSocket("udp4", (_, from) => udp.send("udp", from.port, from.address));
  const tcp = net.createServer((socket) => socket.end(socket.localAddress));
  udp.bind(7, () => tcp.listen(7, "0.0.0.0", () => console.log("ready")));`;

// A connected UDP socket drops a reply from any other address or port.
const client = (address: string) => `
  const udp = dgram.createSocket("udp4", () => {
    udp.close();
    net.connect(7, "${address}").pipe(process.stdout);
  });
  udp.connect(7, "${address}", () => udp.send("?"));`;

async function startNamespace(t: Test) {
  const child = spawn("unshare", ["--net", process.execPath, "-e", servers]);
  t.teardown(() => void child.kill());
  await once(child.stdout, "data");
  const { pid = 0 } = child;
  const options = { env: toolEnvironment(), encoding: "utf8", timeout: 20_000 } as const;
  const run = (...argv: string[]) =>
    execFileSync("nsenter", ["-n", "-t", `${pid}`, ...argv], options);
  return { pid, run };
}

for (const [tool, broken] of [
  ["nft", "iptables-restore"],
  ["iptables", "nft"],
] as const) {
  t.test(`with ${tool}, TCP and UDP to the bridge address reach the pod's`, { skip }, async (t) => {
    const directory = t.testdir();
    symlinkSync("/bin/false", join(directory, broken));
    const path = process.env["PATH"];
    process.env["PATH"] = `${directory}:${path}`;
    t.teardown(() => void Object.assign(process.env, { PATH: path }));
    const [host, pod] = [await startNamespace(t), await startNamespace(t)];
    const bringUp = (address: string) =>
      `ip address add ${address}/24 dev eth0; ip link set eth0 up; ip link set lo up`;
    host.run(
      "sh",
      "-ec",
      `ip link add eth0 type veth peer name eth0 netns ${pod.pid}; ${bringUp("192.0.2.1")}`,
    );
    pod.run(
      "sh",
      "-ec",
      `${bringUp(addresses.bridge)}; ip route add default via 192.0.2.1 metric 100`,
    );
    // A new namespace inherits these from a hardened host.
    const harden = "cd /proc/sys/net/ipv4/conf/all; echo 1 | tee rp_filter arp_ignore arp_announce";
    for (const each of [host, pod]) each.run("sh", "-ec", harden);
    await t.rejects(assignAddress(host.pid, addresses), /Cannot find the address/);
    await assignAddress(pod.pid, addresses);
    await assignAddress(pod.pid, addresses);
    t.equal(host.run(process.execPath, "-e", client(addresses.bridge)), addresses.task);
    for (const each of [host, pod]) each.run("ip", "neighbour", "flush", "all");
    t.equal(pod.run(process.execPath, "-e", client("192.0.2.1")), "192.0.2.1");
    t.same(
      pod
        .run("ip", "-4", "-o", "address")
        .replaceAll(/ +/g, " ")
        .match(/\w+ inet \S+/g),
      ["lo inet 127.0.0.1/8", `eth0 inet ${addresses.task}/32`],
      "a server finds no other address to advertise",
    );
    t.match(pod.run("ip", "route"), /^(?:.* src 198\.18\.0\.9 .*\n){2}$/);
  });
}
