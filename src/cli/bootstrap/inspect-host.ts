// Reads what a host has and which cluster it belongs to, without changing it.

import { isIP } from "node:net";
import { shellQuote } from "../../lib/index.ts";
import { findNetworkHints, type HostNetworks, hintFiles } from "../../node/host-networks.ts";
import { isEngineInterface } from "../../node/identity/advertise-address.ts";
import { defaultNodeName, type Settings } from "../../node/settings.ts";
import { parseKernelRoutes, parseRouteTables } from "../../proxy/discovery/host-routes.ts";
import { dockerSnapTest } from "../install/docker-snap.ts";
import { installPaths } from "../install/paths.ts";
import { enginePackage, type Requirement, requirements } from "./requirements.ts";
import type { SshShell } from "./ssh-shell.ts";

export type HostFacts = {
  /** Identifies the running system. Cloned hosts may share a machine id, but not this. */
  readonly systemId: string;
  readonly name: string;
  /** The output of `uname -sm`. */
  readonly platform: string;
  /** Node's name of the architecture. Undefined if Skein does not run on the platform. */
  readonly arch: string | undefined;
  readonly addresses: readonly string[];
  readonly networks: HostNetworks;
  readonly listeningPorts: readonly number[];
  readonly hasSystemd: boolean;
  readonly hasApt: boolean;
  readonly hasBtrfs: boolean;
  readonly missing: readonly Requirement[];
  /** The unit of a container engine that is installed but does not respond. */
  readonly stoppedEngine: string | undefined;
  /** The node would use Docker from a snap. */
  readonly hasDockerSnap: boolean;
  readonly dataDirectory: string;
  readonly clusterId: string | undefined;
  /** A daemon has run here, so a cluster may have admitted it before it saved its credentials. */
  readonly hasIdentity: boolean;
  readonly isRemoved: boolean;
  readonly service: "running" | "stopped" | "absent";
};

export type Host = HostFacts & {
  readonly url: string;
  readonly shell: Pick<SshShell, "run">;
  readonly sshAddress: string | undefined;
  /** The `HOST:PORT` that the user chose. */
  readonly advertise: string | undefined;
};

const lockFile = "/run/skein-node-add.lock";
/** A change goes on when its SSH connection ends. It holds this lock, so that a repeat waits. */
export const lockScript = `exec 9>${lockFile}
flock -w 600 9 || { echo "An earlier run is still changing this host. Try again later." >&2; exit 1; }`;

const architectures: Readonly<Record<string, string>> = {
  "Linux x86_64": "x64",
  "Linux aarch64": "arm64",
};

/** Prints a key and a value on each line. */
const inspectScript = String.raw`
if [ -e ${lockFile} ]; then ${lockScript}; fi
set +e
has() { command -v "$1" >/dev/null; }
prefix() { key=$1; shift; cat "$@" 2>/dev/null | awk -v key="$key" '{ print key, $0 }'; }
setting() { sed -n "s/^$1=//p" ${installPaths.settings} | tr -d '"' | grep .; }
echo "system $(cat /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/net)"
echo "name $(setting SKEIN_NAME || uname -n)"
echo "platform $(uname -sm)"
if has ip; then
  ip -o address show up scope global | awk '!/temporary|deprecated/ { print "address", $4, $2 }'
  ip -4 -oneline route show table all | prefix route
else
  printf 'address %s\n' $(hostname -I)
  prefix kernel-route /proc/net/route
fi
prefix resolver ${hintFiles.resolvers.join(" ")}
prefix docker ${hintFiles.dockerSettings.join(" ")}
prefix socket ${hintFiles.sockets.join(" ")}
cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" { sub(/.*:/, "", $2); print "port", $2 }'
[ -d /run/systemd/system ] && echo "has systemd"
has apt-get && echo "has apt"
{ grep -qw btrfs /proc/filesystems || modprobe -qn btrfs; } && echo "has btrfs"
${requirements.map(({ debianPackage, test }) => `${test} || echo "missing ${debianPackage}"`).join("\n")}
if ${dockerSnapTest}; then echo "has snap"
elif has dockerd; then
  systemctl -q is-active docker.service docker.socket ||
    timeout 20 docker version >/dev/null || echo "stopped docker"
elif has podman; then
  systemctl -q is-active podman.socket || echo "stopped podman.socket"
fi
if [ -e ${installPaths.settings} ]; then data=$(setting SKEIN_DATA_DIR || echo /var/lib/skein); fi
echo "data $data"
sed -n 's/.*"clusterId": *"\([^"]*\)".*/cluster \1/p' "$data/credentials.json"
[ -e "$data/identity.key" ] && echo "has identity"
[ -e "$data/removed" ] && echo "has removal"
if systemctl -q is-active skein; then echo "service running"
elif systemctl -q is-enabled skein; then echo "service stopped"
fi`;

export async function inspectHost(shell: Host["shell"], settings: Settings): Promise<HostFacts> {
  const output = await shell.run(`data=${shellQuote(settings.dataDirectory)}${inspectScript}`);
  const lines = output.split("\n");
  const all = (key: string) =>
    lines.filter((line) => line.startsWith(`${key} `)).map((line) => line.slice(key.length + 1));
  const first = (key: string) => all(key).at(0);
  const text = (key: string) => all(key).join("\n");
  const has = (what: string) => all("has").includes(what);
  const platform = first("platform") ?? "";
  const needsEngine = settings.runtime !== "process";
  const service = first("service");
  return {
    systemId: first("system") ?? "",
    name: defaultNodeName(first("name") ?? ""),
    platform,
    arch: architectures[platform],
    addresses: all("address").flatMap(parseAddressLine),
    networks: {
      routes: [...parseRouteTables(text("route")), ...parseKernelRoutes(text("kernel-route"))],
      hints: findNetworkHints({
        resolvers: text("resolver"),
        dockerSettings: text("docker"),
        sockets: text("socket"),
      }),
    },
    listeningPorts: all("port").map((hex) => Number.parseInt(hex, 16)),
    hasSystemd: has("systemd"),
    hasApt: has("apt"),
    hasBtrfs: has("btrfs"),
    missing: requirements
      .filter(({ debianPackage }) => all("missing").includes(debianPackage))
      .filter(({ debianPackage }) => needsEngine || debianPackage !== enginePackage),
    stoppedEngine: needsEngine ? first("stopped") : undefined,
    hasDockerSnap: needsEngine && has("snap"),
    dataDirectory: first("data") ?? settings.dataDirectory,
    clusterId: first("cluster"),
    hasIdentity: has("identity"),
    isRemoved: has("removal"),
    service: service === "running" || service === "stopped" ? service : "absent",
  };
}

function parseAddressLine(line: string): readonly string[] {
  const [network = "", interfaceName = ""] = line.split(" ");
  const [address = ""] = network.split("/");
  return isIP(address) === 0 || isEngineInterface(interfaceName) ? [] : [address];
}

export function isMember(host: HostFacts): boolean {
  return host.clusterId !== undefined;
}

/** A member needs it too if its installation was rolled back after it had joined. */
export function needsInstall(host: HostFacts): boolean {
  return !isMember(host) || host.service === "absent";
}
