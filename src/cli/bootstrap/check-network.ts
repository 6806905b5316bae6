// Tests the cluster port between hosts that do not run Skein yet, and chooses their addresses.

import { randomUUID } from "node:crypto";
import { isIPv4, isIPv6 } from "node:net";
import { PassThrough } from "node:stream";
import { shellQuote } from "../../lib/index.ts";
import { formatAddress, parseAddress } from "../../node/settings.ts";
import type { Findings } from "./findings.ts";
import { type Host, isMember } from "./inspect-host.ts";

/** A connection to try. With a `reply`, only the host that sends it counts. */
type Probe = { readonly address: string; readonly reply: string };

const maxCandidates = 4;
const probeFunction = `probe() {
  timeout 8 bash -c 'exec <"/dev/tcp/$0/$1" && { [ -z "$2" ] || { read -r line && [ "$line" = "$2" ]; }; }' "$2" "$3" "$4" && echo "$1"
}`;

/**
 * Returns, for each host that is not a member, the first of its addresses that all other hosts
 * reach. `voters` has the addresses of an existing cluster.
 */
export async function checkNetwork(
  hosts: readonly Host[],
  { port, voters }: { readonly port: number; readonly voters: readonly string[] },
  findings: Findings,
): Promise<ReadonlyMap<Host, string>> {
  const candidates = new Map<Host, readonly Probe[]>();
  await using listeners = new AsyncDisposableStack();
  const newcomers = hosts.filter((host) => !isMember(host));
  const canListen = (host: Host) => host.hasSystemd && !host.listeningPorts.includes(port);
  for (const host of newcomers.filter(canListen)) {
    await findings.attempt(host.url, async () => {
      const reply = randomUUID();
      listeners.use(await listen(host, port, reply));
      candidates.set(
        host,
        listCandidates(host, port).map((address) => ({ address, reply })),
      );
    });
  }
  const voterProbes = voters.map((address) => ({ address, reply: "" }));
  const failures = new Map<Probe, string[]>();
  const probeFrom = async (host: Host) => {
    const peerProbes = [...candidates].flatMap(([peer, probes]) => (peer === host ? [] : probes));
    const failed = await findFailedProbes(host, [
      ...peerProbes,
      ...(isMember(host) ? [] : voterProbes),
    ]);
    for (const probe of failed) failures.getOrInsert(probe, []).push(host.name);
    const blocked = voterProbes
      .filter((probe) => failed.includes(probe))
      .map(({ address }) => address);
    if (blocked.length === 0) return;
    const message = `It cannot connect to the cluster at ${blocked.join(", ")}. Open that TCP port between all nodes.`;
    // Some voters may accept no inbound connections.
    if (blocked.length < voters.length) findings.warn(host.url, message);
    else findings.refuse(host.url, message);
  };
  await Promise.all(hosts.map((host) => findings.attempt(host.url, () => probeFrom(host))));
  const chosen = new Map<Host, string>();
  for (const [host, probes] of candidates) {
    const reached = probes.find((probe) => !failures.has(probe));
    if (reached !== undefined) {
      chosen.set(host, reached.address);
      continue;
    }
    const tried = probes.map(
      (probe) => `at ${probe.address} from ${failures.get(probe)?.sort().join(", ")}`,
    );
    findings.refuse(
      host.url,
      `It is not reachable ${tried.join(", nor ") || "at any address"}. Open TCP port ${port} between all nodes, or set their addresses with --advertise.`,
    );
  }
  return chosen;
}

/** IPv4 comes first, as in the daemon. Within a family, the address that SSH arrived at does. */
function listCandidates(
  { advertise, addresses, sshAddress }: Host,
  port: number,
): readonly string[] {
  if (advertise !== undefined) return [advertise];
  const ordered = [
    ...new Set([...addresses.filter((address) => address === sshAddress), ...addresses]),
  ];
  return [isIPv4, isIPv6]
    .flatMap((isFamily) => ordered.filter((address) => isFamily(address)).slice(0, maxCandidates))
    .map((host) => formatAddress({ host, port }));
}

/** Sends `reply` to each connection until the script's input ends, as it does on an interruption. */
async function listen(host: Host, port: number, reply: string): Promise<AsyncDisposable> {
  const wildcard = host.addresses.some(isIPv6) ? "[::]" : "0.0.0.0";
  const script = `
timeout 300 systemd-socket-activate --listen '${wildcard}:${port}' --accept --inetd /bin/echo ${reply} &
until grep -qs ":$(printf %04X ${port}) 0*:0000 0A" /proc/net/tcp /proc/net/tcp6; do kill -0 $!; sleep 0.1; done
echo listening
cat >/dev/null
kill $! || true
wait`;
  const input = new PassThrough();
  const listening = Promise.withResolvers<void>();
  const onOutput = (output: string) => {
    if (output === "listening") listening.resolve();
  };
  const ended = host.shell
    .run(script, { input, onOutput })
    .then(() => listening.resolve(), listening.reject);
  await listening.promise;
  return {
    [Symbol.asyncDispose]: async () => {
      input.end();
      await ended;
    },
  };
}

async function findFailedProbes(
  { shell }: Host,
  probes: readonly Probe[],
): Promise<readonly Probe[]> {
  if (probes.length === 0) return [];
  const calls = probes.map(({ address, reply }, index) => {
    const { host, port } = parseAddress(address, "--advertise");
    return `probe ${index} ${shellQuote(host)} ${port} ${shellQuote(reply)} &`;
  });
  // The first line reports a missing bash as such, instead of as a blocked port.
  const output = await shell.run(["bash -c :", probeFunction, ...calls, "wait"].join("\n"));
  const passed = output.split("\n");
  return probes.filter((_, index) => !passed.includes(String(index)));
}
