import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import t, { type Test } from "tap";
import { parseFirewallExceptions } from "../../../src/features/firewall/exceptions.ts";
import {
  buildFirewallTable,
  type FirewallRules,
} from "../../../src/features/firewall/firewall-rules.ts";
import { tcpPort } from "../../../src/features/firewall/open-ports.ts";
import { diffNftTables } from "../../../src/proxy/discovery/index.ts";

const canRun =
  spawnSync("unshare", [
    "--net",
    "sh",
    "-c",
    "nft list tables && ip addr add fd00::1 dev lo && busybox true",
  ]).status === 0;
const skip = !canRun && "needs root, nft, ip, busybox and IPv6";

async function networkNamespace(t: Test) {
  const holder = spawn("unshare", ["--net", "sh", "-c", "echo; exec cat"]);
  t.teardown(() => void holder.stdin.end());
  await once(holder.stdout, "data");
  const enter = [`--net=/proc/${holder.pid}/ns/net`, "sh", "-ec"];
  const sh = (line: string, input = "") =>
    execFileSync("nsenter", [...enter, line], { input, encoding: "utf8" });
  return { pid: holder.pid, sh };
}

/** Records the packets that have passed the firewall. */
const witness = `table inet witness {
  set seen { type nf_proto . inet_proto . inet_service; flags dynamic; }
  chain input { type filter hook input priority 100; meta l4proto { tcp, udp } add @seen { meta nfproto . meta l4proto . th dport }; }
}`;

/**
 * Port 1 is allowed and refuses connections. Probing it before and after ensures that no packet is
 * in flight.
 */
const probeScript = `
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect } from "node:net";
for (const [host, type, dhcp, client] of [["10.9.0.1", "udp4", 67, 68], ["fe80::1%eth0", "udp6", 547, 546]]) {
  await once(connect(1, host), "error");
  for (const port of [80, 81, 90, 91]) connect(port, host).on("error", () => {});
  const socket = createSocket(type).bind(dhcp);
  for (const port of [80, client]) await new Promise((sent) => socket.send("x", port, host, sent));
  await once(connect(1, host), "error");
}
process.exit();`;

t.test("the kernel enforces the generated rules", { skip }, async (t) => {
  const [host, outside] = [await networkNamespace(t), await networkNamespace(t)];
  host.sh(`ip link add eth0 type veth peer name eth0 netns ${outside.pid}`);
  for (const [i, { sh }] of [host, outside].entries()) {
    sh(
      `ip addr add 10.9.0.${i + 1}/24 dev eth0; ip addr add fe80::${i + 1}/64 dev eth0 nodad; ip link set eth0 up`,
    );
  }
  const nft = (script: string) => host.sh("cat | nft -f -", `${script}\n`);
  nft(witness);
  const ports = [
    tcpPort(1, "cluster"),
    tcpPort(80, "http"),
    tcpPort(80, "shop/web"),
    { ...tcpPort(81, "shop/db"), address: "10.9.0.1" },
  ];
  function passing(
    rules: Pick<FirewallRules, "confirmed" | "unconfirmed">,
    confirmWithinMs: number,
  ) {
    nft(
      diffNftTables(
        undefined,
        buildFirewallTable({ ports, bridges: ["docker0"], ...rules }, confirmWithinMs),
      ).join("\n"),
    );
    if (confirmWithinMs === 0)
      host.sh("while nft list set inet skein_firewall trial | grep -q expires; do :; done");
    nft("flush set inet witness seen");
    outside.sh(`'${process.execPath}' --input-type=module`, probeScript);
    const seen = nft("list set inet witness seen").matchAll(/ipv(\d) \. (\w+) \. (\d{2,})/g);
    return [...seen]
      .map(([, family, protocol, port]) => `${port}/${protocol}${family}`)
      .sort()
      .join(" ");
  }
  const confirmed = parseFirewallExceptions({
    allow: ["90"],
    trust: ["wg0", "10.8.0.0/24", "fd00::/8"],
  });
  const unconfirmed = parseFirewallExceptions({ allow: ["91-95"], trust: [] });
  const always = "546/udp6 68/udp4 80/tcp4 80/tcp6 81/tcp4";
  t.equal(
    passing({ confirmed, unconfirmed }, 600_000),
    `${always} 91/tcp4 91/tcp6`,
    "pending rules apply, and DHCP passes",
  );
  t.equal(
    passing({ confirmed, unconfirmed }, 0),
    `${always} 90/tcp4 90/tcp6`,
    "expired rules revert to the confirmed ones",
  );
  t.match(outside.sh("busybox ping -c1 10.9.0.1"), "1 packets received");
  t.equal(
    passing({ confirmed: undefined, unconfirmed }, 0).split(" ").length,
    12,
    "without confirmed rules, expiry opens all ports",
  );
});
