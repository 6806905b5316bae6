// Sets up the network namespace and the hosts file of a running sandbox.

import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { CodedError } from "../../../../../lib/index.ts";
import { runTool } from "../../../../../lib/io/run-tool.ts";
import type { Container, SandboxOptions } from "../../../container-runtime.ts";
import type { DockerEngine } from "../docker-engine.ts";

/** The hosts file is written last, so its first line shows that the setup is complete. */
const header = "# Written by Skein.\n";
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
  if (buffer.toString() === header) return;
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
  const found = await run(
    "ip -4 -o address; ip -4 route; command -v nft; command -v iptables; true",
  );
  if (!found.includes(` inet ${addresses.bridge}/`))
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
    `ip address replace ${addresses.pod}/32 dev lo`,
    ...routes.map(
      ([, route, metric = ""]) => `ip route replace ${route}${metric} src ${addresses.pod}`,
    ),
  ];
  await run(steps.join(" && "));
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
