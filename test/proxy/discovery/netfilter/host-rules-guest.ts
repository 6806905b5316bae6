// Runs one scenario of host-rules.ci.test.ts as the first process of new network and PID namespaces.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { nodeId, taskId } from "../../../../src/lib/index.ts";
import { BridgePortFinder } from "../../../../src/proxy/discovery/io/bridge-port-finder.ts";
import { openNftables } from "../../../../src/proxy/discovery/io/netfilter/nftables.ts";
import type { NatPlan } from "../../../../src/proxy/discovery/nat-plan.ts";

const port = 5432;
const emptyPlan: NatPlan = {
  range: "198.18.0.0/15",
  resolver: "198.18.0.1",
  bridges: ["docker0"],
  subnets: ["172.17.0.0/16"],
  servicePorts: [],
  listeners: [],
  containers: [],
  groups: [],
  fastPaths: [],
  expects: undefined,
};

type Peer = { readonly pid: number; readonly gateway: string; readonly address: string };

function run(script: string, peer?: Peer): void {
  const enter = peer === undefined ? [] : [`--net=/proc/${peer.pid}/ns/net`];
  execFileSync("nsenter", [...enter, "sh", "-ec", script]);
}

function addBridge(name: string, gateway: string): void {
  run(
    `ip link add ${name} type bridge; ip addr add ${gateway}/24 dev ${name}; ip link set ${name} up`,
  );
}

/** Starts a process in a network namespace of its own, on a bridge. */
async function addPeer(bridge: string, address: string): Promise<Peer> {
  const child = spawn("unshare", ["--net", "sh", "-c", "echo; exec cat"]);
  await once(child.stdout, "data");
  const { pid = 0 } = child;
  const peer = { pid, address, gateway: address.replace(/\d+$/, "1") };
  run(
    `ip link add v${pid} type veth peer name eth0 netns ${pid}; ip link set v${pid} master ${bridge} up`,
  );
  run(`ip link set eth0 up; ip addr add ${address}/24 dev eth0`, peer);
  return peer;
}

/** Whether the peer reaches the node's server with these addresses. */
async function connects(peer: Peer, { address = peer.address, mac = "" } = {}): Promise<boolean> {
  run(`ip -4 addr flush dev eth0; ip addr add ${address}/24 dev eth0; ip neigh flush all`, peer);
  if (mac !== "") run(`ip link set eth0 address ${mac}`, peer);
  const client = ["busybox", "nc", "-w", "2", peer.gateway, `${port}`];
  const child = spawn("nsenter", [`--net=/proc/${peer.pid}/ns/net`, ...client], {
    stdio: "ignore",
  });
  const [status] = await once(child, "exit");
  return status === 0;
}

async function trySources() {
  addBridge("docker0", "172.17.0.1");
  const [container, neighbour, starting] = [
    await addPeer("docker0", "172.17.0.2"),
    await addPeer("docker0", "172.17.0.3"),
    await addPeer("docker0", "172.17.0.4"),
  ];
  const tryAll = async (mac: string) => ({
    own: await connects(container),
    otherAddress: await connects(container, { address: neighbour.address }),
    otherMac: await connects(container, { mac }),
  });
  // The neighbour's own replies to ARP would race with those of the container that takes its
  // address.
  run("ip link set eth0 arp off", neighbour);
  const withoutRules = await tryAll("02:00:00:00:00:01");
  const bridgePorts = await new BridgePortFinder().find(
    [container, neighbour].map(({ address, pid }) => ({
      id: taskId(`t${pid}`),
      nodeId: nodeId("n1"),
      address: `198.18.1.${pid % 256}`,
      tcp: [],
      udp: [],
      here: { address, pid },
    })),
  );
  await firewall.apply({ ...emptyPlan, bridgePorts });
  const withRules = await tryAll("02:00:00:00:00:02");
  await firewall.apply({ ...emptyPlan, bridgePorts, expects: "apart" });
  const whileStarting = {
    own: await connects(starting),
    knownAddress: await connects(starting, { address: neighbour.address }),
  };
  return { withoutRules, withRules, whileStarting };
}

async function tryPorts() {
  addBridge("lan", "192.168.1.1");
  addBridge("wan", "203.0.113.1");
  const inside = await addPeer("lan", "192.168.1.9");
  const outside = await addPeer("wan", "203.0.113.9");
  const tryAll = async () => ({ private: await connects(inside), public: await connects(outside) });
  const allow = ["192.168.0.0/16", "fc00::/7"];
  const before: NatPlan = { ...emptyPlan, privatePorts: [{ protocol: "tcp", port, allow }] };
  await firewall.apply(before);
  const limited = await tryAll();
  await firewall.update({ before, after: emptyPlan });
  return { limited, opened: await tryAll() };
}

const firewall = await openNftables(emptyPlan.resolver);
await once(createServer((socket) => socket.end()).listen(port, "0.0.0.0"), "listening");
const result = await (process.argv[2] === "sources" ? trySources() : tryPorts());
// The kernel ends the peers with this process.
process.stdout.write(JSON.stringify(result), () => process.exit(0));
