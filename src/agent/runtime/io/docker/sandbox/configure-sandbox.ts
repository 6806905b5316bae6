// Sets up the network namespace and the hosts file of a running sandbox.

import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { CodedError } from "../../../../../lib/index.ts";
import { runTool } from "../../../../../lib/io/run-tool.ts";
import type { Container, SandboxOptions } from "../../../container-runtime.ts";
import type { DockerEngine } from "../docker-engine.ts";

/** The hosts file is written last, so this line shows that the setup is complete. */
const marker = "# Written by Skein.\n";
/** Programs detect a pod by the first line. Release 0.3 wrote only the marker. */
const header = `# Kubernetes-managed hosts file.\n${marker}`;
const table = "ip skein_pod";

export async function configureSandbox(
  engine: DockerEngine,
  { id, pid, network }: Container,
  { address, hosts, signal }: SandboxOptions,
): Promise<void> {
  // The engine mounts this file in all containers that share the sandbox's network.
  const { HostsPath } = await engine.call(
    `Cannot inspect container ${id}`,
    (abortSignal) => engine.docker.getContainer(id).inspect({ abortSignal }),
    { signal },
  );
  await using file = await open(HostsPath, constants.O_RDWR | constants.O_NOFOLLOW);
  const { buffer } = await file.read(Buffer.alloc(header.length), { position: 0 });
  if (buffer.includes(marker)) return;
  if (network?.address !== undefined && network.address !== address) {
    if (pid === undefined) throw new CodedError("ENOENT", "the daemon cannot see its processes");
    await addPodAddress(pid, { pod: address, bridge: network.address });
  }
  await file.truncate();
  await file.write(header + hosts, 0);
}

type Addresses = { readonly pod: string; readonly bridge: string };

/**
 * Programs see only the pod's address, and the host sees only the one on the bridge. The pod's is
 * also made the source of all routes: otherwise a UDP server that is bound to any address would
 * reply from the wrong one, which connection tracking would not recognize.
 */
export async function addPodAddress(pid: number, addresses: Addresses): Promise<void> {
  // Held open, so that a reused pid cannot lead the later commands to another namespace.
  await using namespace = await open(`/proc/${pid}/ns/net`);
  const path = `/proc/${process.pid}/fd/${namespace.fd}`;
  const run = (script: string) => runTool("nsenter", [`--net=${path}`, "sh", "-c", script]);
  const found = await run("ip -4 route show table all; command -v nft; command -v iptables; true");
  const localRoutes = found.matchAll(/^local (\S+) dev ([\w.-]+)/gm);
  const device = localRoutes.find(([, address]) => address === addresses.bridge)?.[2];
  if (device === undefined)
    throw new Error(`Cannot find the address ${addresses.bridge} in the pod's sandbox.`);
  const attempts = [
    ...(/\/nft$/m.test(found) ? [formatNftCommand(addresses)] : []),
    ...(/\/iptables$/m.test(found) ? [formatIptablesCommand(addresses)] : []),
  ];
  if (attempts.length === 0)
    throw new CodedError("not_installed", "neither nft nor iptables is installed");
  const routes = found.matchAll(/^((?:default via )?[\d./]+ dev [\w.-]+)(?:.*( metric \d+))?/gm);
  const steps = [
    `{ ${attempts.join(" || ")}; }`,
    `ip address replace ${addresses.pod}/32 dev ${device}`,
    ...routes.map(
      ([, route, metric = ""]) => `ip route replace ${route}${metric} src ${addresses.pod}`,
    ),
    formatHideCommand(addresses.bridge, device),
  ];
  await run(steps.join(" && "));
}

/**
 * Turns the bridge address into a local route. Clustered servers advertise an address that they
 * find on an interface, and other nodes cannot reach this one. It stays if ARP cannot be set to
 * answer for it, and to send no request from the pod's address, which the host may discard.
 */
function formatHideCommand(bridge: string, device: string): string {
  const settings = [
    ...["all", device].flatMap((name) => [`conf/${name}/arp_ignore`, `conf/${name}/arp_announce`]),
    `neigh/${device}/ucast_solicit`,
  ].map((path) => `echo 0 > /proc/sys/net/ipv4/${path}`);
  const steps = [
    `ip route replace local ${bridge} dev ${device} metric 1`,
    `ip address flush dev ${device} to ${bridge}`,
  ];
  return `if ${settings.join(" && ")}; then ${steps.join(" && ")}; fi`;
}

/** The priorities are after the usual ones, so that the pod's own rules come first. */
function formatNftCommand({ pod, bridge }: Addresses): string {
  const script = [
    `add table ${table}`,
    `flush table ${table}`,
    `add chain ${table} inbound { type nat hook prerouting priority -90; }`,
    `add chain ${table} outbound { type nat hook postrouting priority 110; }`,
    `add rule ${table} inbound ip daddr ${bridge} dnat to ${pod}`,
    `add rule ${table} outbound oif != lo ip saddr ${pod} snat to ${bridge}`,
  ];
  return `nft '${script.join("; ")}'`;
}

function formatIptablesCommand({ pod, bridge }: Addresses): string {
  const commands = [
    `PREROUTING -d ${bridge} -j DNAT --to ${pod}`,
    `POSTROUTING ! -o lo -s ${pod} -j SNAT --to ${bridge}`,
  ].map((rule) => `{ iptables -w -t nat -C ${rule} 2>&- || iptables -w -t nat -A ${rule}; }`);
  return `{ ${commands.join(" && ")}; }`;
}
