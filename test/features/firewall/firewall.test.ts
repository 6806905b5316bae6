import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { parseFirewallExceptions } from "../../../src/features/firewall/exceptions.ts";
import { FirewallHook } from "../../../src/features/firewall/io/firewall-hook.ts";
import { HostFirewall } from "../../../src/features/firewall/io/host-firewall.ts";
import { planOpenPorts, tcpPort } from "../../../src/features/firewall/open-ports.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { noObservations } from "../../../src/model/state/index.ts";
import { parseSshListeners, toSshPorts } from "../../../src/node/ports/ssh-ports.ts";
import { applyAll, clusterOf } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { put } from "../../model/state/states.ts";

t.test(
  "planOpenPorts opens published ports except on loopback, and HTTP(S) only with ingress rules",
  async (t) => {
    const port = { target: 80, protocol: "tcp", mode: "ingress", appProtocol: "auto" } as const;
    const ports = [
      ...[8001, 8000, 8003].map((published) => ({ ...port, published })),
      { ...port, published: 5432, address: "127.0.0.1" },
      { ...port, published: 10_000, count: 2_000, address: "10.0.0.5", protocol: "udp" as const },
    ];
    const facts = {
      observations: noObservations,
      self: nodeId("n1"),
      clusterPort: 7946,
      httpPort: 80,
      httpsPort: 443,
    };
    const openFor = (spec: object) =>
      planOpenPorts({ ...facts, state: applyAll([put(spec)], clusterOf("n1")) });
    t.strictSame(openFor({ ports }), [
      tcpPort(7946, "cluster"),
      { ...tcpPort(8000, "shop/web"), last: 8001 },
      tcpPort(8003, "shop/web"),
      { protocol: "udp", first: 10_000, last: 11_999, address: "10.0.0.5", purpose: "shop/web" },
    ]);
    const ingress = [{ host: "a.test", path: "/", port: 80 }];
    t.strictSame(
      openFor({ ingress }).map(({ first }) => first),
      [80, 443, 7946],
    );
  },
);

t.test("parseSshPorts uses sockets, sshd settings and systemd, and defaults to 22", async (t) => {
  const sockets = `LISTEN 0      128    [::]:2201 [::]:* users:(("sshd",pid=7,fd=4))
LISTEN 0      128    [::1]:6010 [::]:* users:(("sshd",pid=9,fd=7))
LISTEN 0      511    0.0.0.0:3000 0.0.0.0:* users:(("node",pid=8,fd=4))`;
  const settings = "port 22\nlistenaddress 10.0.0.1:2202\n";
  const units = "[::]:2203   ssh.socket  ssh.service\n0.0.0.0:111 rpcbind.socket rpcbind.service\n";
  t.strictSame(toSshPorts(parseSshListeners({ sockets, settings, units })), [2201, 2202, 2203]);
  t.strictSame(toSshPorts(parseSshListeners({ sockets: "", settings: "", units: "" })), [22]);
});

t.test("parseFirewallExceptions rejects an invalid port or source", async (t) => {
  for (const word of ["0", "70000", "9-8", "80/sctp", "80 accept", ""])
    t.throws(() => parseFirewallExceptions({ allow: [word], trust: [] }), /is not a port/, word);
  for (const word of ["10.0.0.0/33", "10.0.0", 'a" drop', ""])
    t.throws(
      () => parseFirewallExceptions({ allow: [], trust: [word] }),
      /is not an address/,
      word,
    );
});

t.test("only rules confirmed within a minute persist, also across a daemon restart", async (t) => {
  const scripts: string[] = [];
  let nowMs = 0;
  let ports = [tcpPort(22, "ssh")];
  const options = {
    file: join(shortDirectory(t), "firewall.json"),
    clock: { monotonic: () => nowMs },
    nft: async (lines: readonly string[]) => String(scripts.push(lines.join("\n"))),
    requirements: async () => ({ ports, bridges: [] }),
  };
  const allowing = (word: string) => parseFirewallExceptions({ allow: [word], trust: [] });
  const firewall = new HostFirewall(options);
  await Promise.all([firewall.repair(), firewall.reconcile()]);
  t.strictSame(scripts, [], "nothing changes without a request");
  await firewall.enable(allowing("90"));
  nowMs = 45_000;
  ports = [tcpPort(23, "ssh")];
  await firewall.reconcile();
  t.match(
    scripts.at(-1),
    "timeout 15000ms",
    "a port change does not extend the confirmation period",
  );
  nowMs = 60_000;
  await t.rejects(firewall.confirm(), /No firewall rules are awaiting/);
  await firewall.reconcile();
  t.notOk(existsSync(options.file));
  await firewall.enable(allowing("91"));
  await firewall.confirm();
  await firewall.enable(allowing("92"));
  await new HostFirewall(options).repair();
  t.strictSame(scripts.at(-1)?.match(/dport 9\d/g), ["dport 91"]);
});

t.test(
  "the table of a former data directory is detected, and removed only on request",
  async (t) => {
    let table = "goto confirmed";
    const firewall = new HostFirewall({
      file: join(shortDirectory(t), "firewall.json"),
      clock: { monotonic: () => 0 },
      nft: async ([first = ""]) => {
        if (!first.startsWith("list ")) table = "";
        return table;
      },
      requirements: async () => ({ ports: [], bridges: [] }),
    });
    await Promise.all([firewall.repair(), firewall.reconcile(), firewall.detectStaleTable()]);
    t.ok(firewall.hasStaleTable);
    t.not(table, "");
    await firewall.disable();
    t.notOk(firewall.hasStaleTable);
    await firewall.detectStaleTable();
    t.notOk(firewall.hasStaleTable);
  },
);

t.test(
  "the hook is asked to close every port that it may have opened, also after a restart",
  async (t) => {
    const program = join(shortDirectory(t), "hook");
    const script = '#!/bin/sh\ntee "$0.in" | grep -q broken || exit 0\necho no quota >&2; exit 3\n';
    writeFileSync(program, script, { mode: 0o755 });
    const start = () => new FirewallHook(program, `${program}.json`);
    async function notify(hook: FirewallHook, numbers: readonly number[], node = "n1") {
      writeFileSync(`${program}.in`, "{}");
      const ports = numbers.map((number) => tcpPort(number, "shop/web"));
      await hook.notify({ node, nodes: [], targets: [], ports }, new AbortController().signal);
      const { open, close } = JSON.parse(readFileSync(`${program}.in`, "utf8"));
      return [open, close].map((list?: typeof ports) => list?.map(({ first }) => first));
    }
    const hook = start();
    t.strictSame(await notify(hook, [1, 2]), [[1, 2], []]);
    t.strictSame(await notify(hook, [1, 2]), [undefined, undefined], "no change, no call");
    t.strictSame(await notify(hook, [2, 3]), [[3], [1]]);
    await t.rejects(notify(hook, [2, 4], "broken"), /hook ended with status 3: no quota/);
    t.strictSame(await notify(start(), [2]), [[2], [4, 3]]);
  },
);
