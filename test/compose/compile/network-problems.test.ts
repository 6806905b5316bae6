import t, { type Test } from "tap";
import { findProblems, parseValid, webFile } from "../parse.ts";

/** Lines of `web`, the text after `db`, and the one expected message. */
type Case = readonly [lines: string, rest: string, expected: RegExp];

const lenient = { allowIgnored: true };
const file = (lines: string, rest: string) => `${webFile(lines)}  db: {image: db}\n${rest}`;
const defaultNetwork = (keys: string) => `networks: {default: {${keys}}}`;
const option = (text: string) => defaultNetwork(`driver_opts: {com.docker.network.bridge.${text}}`);
const fixed = "networks: {default: {ipv4_address: 10.5.0.2}}";
const subnet = defaultNetwork("ipam: {driver: default, config: [{subnet: 10.5.0.0/16}]}");

function check(
  t: Test,
  cases: readonly Case[],
  diagnose: (text: string) => readonly string[],
): void {
  for (const [lines, rest, expected] of cases) {
    const [first, ...others] = diagnose(file(lines, rest));
    t.match(first, expected);
    t.strictSame(others, []);
  }
}

t.test("Invalid or unsafe network settings are rejected even with allowIgnored", async (t) => {
  const cases: readonly Case[] = [
    ["networks: [frnt]", "networks: {front: }", /4:16: .* not declared; did you mean `front`/],
    ["", defaultNetwork("driver: macvlan"), /`driver: macvlan` gives .* LAN.*`network_mode: host`/],
    ["", option("enable_icc: false"), /`enable_icc` restricts .* `x-network.allow`/],
    ["", option("enable_ip_masquerade: 'false'"), /write `internal: true`/],
    ["", option("host_binding_ipv4: 127.0.0.1"), /`host_binding_ipv4` restricts/],
    ["network_mode: hots", "", /did you mean `host`/],
    ["network_mode: none\nnetworks: [default]", "", /5:15: .* cannot be on `networks`/],
    ["networks: [host, default]", "networks: {host: {external: true}}", /cannot be on others/],
    [
      "network_mode: host\ndeploy: {update_config: {order: start-first}}",
      "",
      /`order: stop-first`/,
    ],
    [
      "network_mode: host\ndeploy: {rollback_config: {order: start-first}}",
      "",
      /`order: stop-first`/,
    ],
    ["network_mode: none\nx-ingress: ['a.example:80']", "", /requests cannot reach/],
    ["network_mode: none\nx-healthcheck: {tcp: ':80'}", "", /the daemon cannot reach/],
    ["x-pod: p", "  a: {image: a, x-pod: p, network_mode: none}", /different `network_mode`/],
    [
      "x-pod: p\nx-network: {}",
      "  a: {image: a, x-pod: p, x-network: {}}",
      /applies to the whole pod/,
    ],
    ["x-network: {allow: [dv]}", "", /4:25: there is no service `dv`; did you mean `db`/],
    [
      "x-network: {allow: [report]}",
      "",
      /write `NAMESPACE\/NAME` for a service in another project/,
    ],
    ["x-network: {allow: ['bank/*']}", "", /is not a valid service name/],
    ["x-network: {allow: }", "", /must be a list/],
    ["x-network: {alow: [db]}", "", /did you mean `allow`/],
    ["links: ['db:a:b']", "", /is not a valid link/],
    ["", "x-external: {DB: a.example}", /also a name of the service `db`/],
    ["container_name: a", "x-external: {a: a.example}", /also a name of the service `web`/],
    ["", "x-external: {a: a.example, A: b.example}", /defined twice/],
    ["", "x-external: {a b: a.example}", /is not a valid host name/],
    ["", "x-external: {a: 'a.example:25'}", /must be a host name or an IPv4 address/],
    ["", "x-external: {a: 10.0.0.256}", /must be a host name or an IPv4 address/],
    ["", "x-external: {a: db}", /inside the cluster/],
    [
      "ports: ['53:53/udp']",
      "  a: {image: a, ports: ['53:54/udp']}",
      /port 53\/udp is already used/,
    ],
  ];
  check(t, cases, (text) => findProblems(text, lenient));
});

t.test(
  "A referenced static address that cannot be substituted is rejected without allowIgnored",
  async (t) => {
    const other = (keys: string) => `  a: {image: a, ${keys}}`;
    const cases: readonly Case[] = [
      [fixed, other("dns: 10.5.0.2"), /4:40: `dns` of `a` relies on `10.5.0.2`.* by name$/],
      [fixed, other("environment: {A: 'http://u:p@10.5.0.2:80/'}"), /`environment` of `a` relies/],
      [fixed, other("command: ping 10.5.0.2"), /`command` of `a` relies/],
      [fixed, other("extra_hosts: ['w:10.5.0.2']"), /`extra_hosts` of `a` relies/],
      [
        "networks: {default: {ipv6_address: 'FD00::2'}}",
        other("command: 'get [fd00::2]:80'"),
        /relies on `fd00::2`/,
      ],
      ["environment: {TRUSTED: 10.5.0.0/24}", subnet, /relies on `10.5.0.0`, but `ipam`/],
    ];
    check(t, cases, findProblems);
    check(t, cases, (text) => parseValid(text, lenient).notices);
  },
);

t.test("Network settings that behave differently than in Compose get a notice", async (t) => {
  const cases: readonly Case[] = [
    [`${fixed}\ndns: [10.5.0.22, 110.5.0.2]`, "", /`ipv4_address` has no effect/],
    ["command: default", subnet, /`ipam` has no effect/],
    ["", defaultNetwork("driver: weave, attachable: true"), /`driver` has no effect/],
    ["", option("enable_icc: true"), /`driver_opts` has no effect/],
    ["network_mode: host\nports: ['80:80']", "", /5:13: no port is published/],
    ["network_mode: host\nx-network: {allow: []}", "", /does not protect/],
    ["network_mode: bridge", "", /is read as the network `default`/],
    ["network_mode: service:db\nnetworks: [default]", "", /the container uses the network of `db`/],
    ["ports: ['80:80']\nx-network: {allow: []}", "", /does not protect the published ports/],
    ["ports: ['80:80']", defaultNetwork("internal: true"), /no port of `web` is published/],
    ["networks: [a]\nx-network: {allow: [db]}", "networks: {a: }", /shares no network/],
    ["links: [dv]", "", /no service `dv` in this file to link to; did you mean `db`/],
    ["", "  Web: {image: a}", /6:3: `web` and `Web` have the same DNS name.*; rename one/],
  ];
  check(t, cases, (text) => parseValid(text).notices);
});
