import { execFileSync, spawnSync } from "node:child_process";
import t from "tap";
import { formatRedirectCommand } from "../../../../src/proxy/discovery/io/dns/embedded-resolver.ts";

const skip =
  spawnSync("unshare", ["--net", "nft", "list", "tables"]).status !== 0 && "needs root and nft";
const resolver = "198.18.0.1";
const queried = ["127.0.0.11", resolver, "127.0.0.11"];

/** One socket queries both addresses alternately. */
const program = `
  import { createSocket } from "node:dgram";
  import { once } from "node:events";
  import { readFileSync } from "node:fs";
  import { connect, createServer } from "node:net";
  const [server, client] = [createSocket("udp4"), createSocket("udp4")];
  server.on("message", (text, { port, address }) => server.send(text, port, address));
  await once(server.bind(53, "${resolver}"), "listening");
  await once(createServer((socket) => socket.end("!")).listen(53, "${resolver}"), "listening");
  const from = [];
  for (const address of ${JSON.stringify(queried)}) {
    client.send("?", 53, address);
    from.push((await once(client, "message"))[1].address);
    await once(connect(53, address), "data");
  }
  const tracked = Number(readFileSync("/proc/sys/net/netfilter/nf_conntrack_count"));
  console.log(JSON.stringify({ from, isTracked: tracked > 0 }));
  process.exit();
`;

const oldKernel = 'nft() { case $1 in *delete*) return 1 ;; esac; command nft "$1"; }';

for (const [how, before, isTracked] of [
  ["without conntrack", ":", false],
  ["using NAT on older kernels", oldKernel, true],
] as const) {
  t.test(`replies come from the queried address, ${how}`, { skip }, async (t) => {
    const rules = formatRedirectCommand("nftables", resolver);
    const network = `ip link set lo up; ip address add ${resolver} dev lo`;
    const script = [before, network, rules, rules, 'exec "$@"'].join("; ");
    const node = [process.execPath, "--input-type=module", "-e", program];
    const printed = execFileSync("unshare", ["--net", "sh", "-ec", script, "sh", ...node], {
      timeout: 30_000,
    });
    t.strictSame(JSON.parse(`${printed}`), { from: queried, isTracked });
  });
}
