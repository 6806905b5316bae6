// Runs the forward probe against the kernel, in a network namespace with one container.

import { execFile, spawnSync } from "node:child_process";
import { promisify } from "node:util";
import t from "tap";

const requirements = "nft list tables && ip link add br0 type bridge && command -v nsenter";
const isPossible = spawnSync("unshare", ["--net", "sh", "-c", requirements]).status === 0;
const skip = isPossible ? false : "needs root, ip, nft and nsenter";

const module = import.meta.resolve("../../../src/features/diagnostics/network/io/forward-probe.ts");
const program = `
  const { probeForwarding } = await import(${JSON.stringify(module)});
  const source = { address: "10.1.0.2", pid: Number(process.argv[1]) };
  const probe = { resolver: "198.18.0.1", source, target: source.address };
  console.log(await probeForwarding(probe, AbortSignal.timeout(20_000)));`;

/** The container's process reports its pid once it has its namespace. */
const script = `
  sysctl -qw net.ipv4.ip_forward=1
  sysctl -qew net.bridge.bridge-nf-call-iptables=0
  ip link add br0 up type bridge; ip address add 10.1.0.1/24 dev br0
  read -r pid < <(exec unshare --net sh -c 'echo $$; exec sleep 60' 2>&1)
  trap 'kill $pid' EXIT
  ip link add veth0 up master br0 type veth peer eth0 netns $pid
  nsenter -t $pid -n sh -ec 'ip link set eth0 up; ip address add 10.1.0.2/24 dev eth0
    ip route add default via 10.1.0.1'
  nft "add table inet host; add chain inet host forward { type filter hook forward $1 }"
  eval "$4"
  "$2" --input-type=module --eval "$3" $pid
  nft list tables`;

const verdicts = {
  "priority 0; policy accept;": "open",
  "priority 0; policy drop;": "blocked",
  "priority 10; reject;": "blocked",
  "priority -100; policy drop;": "blocked",
  // The priority of Skein's own network policy.
  "priority -10; policy drop;": "unknown",
};

/** Returns the verdict, and then the tables that are left. */
async function probeWith(chain: string, command = ""): Promise<string> {
  const argv = ["--net", "bash", "-ec", script, "bash", chain, process.execPath, program, command];
  return (await promisify(execFile)("unshare", argv)).stdout;
}

for (const [chain, verdict] of Object.entries(verdicts)) {
  t.test(`the verdict for a chain with "${chain}" is ${verdict}`, { skip }, async (t) => {
    t.equal(
      await probeWith(chain),
      `${verdict}\ntable inet host\n`,
      "and the probe leaves no table",
    );
  });
}

t.test("the rule that doctor prints opens the path", { skip }, async (t) => {
  const rule = "nft insert rule inet host forward iifname br0 oifname br0 accept";
  t.match(await probeWith("priority 0; policy drop;", rule), /^open/);
});

t.test(
  "the digest of the rules changes only with another firewall's rules",
  { skip },
  async (t) => {
    const program = `
    const { readRulesDigest } = await import(${JSON.stringify(module)});
    const { execFileSync } = await import("node:child_process");
    for (const change of process.argv.slice(1)) {
      execFileSync("nft", [change]);
      console.log(await readRulesDigest());
    }`;
    const changes = [
      "add table inet host; add chain inet host forward",
      "add table ip skein_1; add chain ip skein_1 services",
      "add rule inet host forward drop",
    ];
    const argv = ["--net", process.execPath, "--input-type=module", "--eval", program, ...changes];
    const [first, withOwn, withRule] = (await promisify(execFile)("unshare", argv)).stdout.split(
      "\n",
    );
    t.equal(withOwn, first);
    t.not(withRule, first);
  },
);
