import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { formatPortSpec } from "../../../src/model/spec/index.ts";
import { findProblems, parseValid, web, webFile } from "../parse.ts";

t.test("ports are parsed as in Compose, and round-trip through rendering", async (t) => {
  const cases: Readonly<Record<string, string>> = {
    '"127.0.0.1:1:2", "[0:0::1]:1:2"': "127.0.0.1:1:2/tcp [::1]:1:2/tcp",
    '"::1:1:2/udp"': "[::1]:1:2/udp",
    '"[::ffff:127.0.0.1]:1:2"': "127.0.0.1:1:2/tcp",
    '"0.0.0.0:1:2", "[::0]:1:2", ":1:2"': "1:2/tcp",
    '"127.0.0.1::2"': "127.0.0.1::2/tcp",
    '"10.0.0.1:1-2:3-4"': "10.0.0.1:1:3/tcp 10.0.0.1:2:4/tcp",
    '"8000-8010:80"': "8000-8010:80/tcp",
    '{target: 2, published: 5-9, host_ip: "FD00::5", mode: host}': "[fd00::5]:5-9:2/tcp",
    "{target: 2, mode: ingress, app_protocol: https}": "30000-32767:2/tcp",
    '"[::1]:10000-20000:30000-40000/udp", "80-81:80-81"':
      "80:80/tcp 81:81/tcp [::1]:10000-20000:30000-40000/udp",
  };
  for (const [written, expected] of Object.entries(cases)) {
    const spec = web(`ports: [${written}]`);
    t.equal([...spec.ports, ...spec.template.hostPorts].map(formatPortSpec).join(" "), expected);
    t.strictSame(
      parseValid(renderManifestText({ namespace: spec.namespace, services: [spec] })).services,
      [spec],
    );
  }
});

t.test("ranges are expanded up to a thousand ports, and kept as ranges beyond that", async (t) => {
  const exposed = (ports: string) => web(`ports: [${ports}]`).template.exposedPorts.length;
  t.equal(exposed('"1-600:1-600", "401-1000:401-1000"'), 1_000);
  t.equal(exposed('"1-601:1-601", "1001-1400:1001-1400"'), 400);
  t.match(findProblems(webFile('ports: ["1-1001"]')).join(), "more than 1000 ports");
});

t.test("a port conflicts with a wildcard binding and with a range that contains it", async (t) => {
  const problem = (ports: string) => findProblems(webFile(`ports: [${ports}]`)).join();
  t.match(problem('"80:1", "127.0.0.1:80:2"'), "port 127.0.0.1:80/tcp is already used");
  t.match(problem('"3000:1", "1000-3000:1000-3000"'), "port 1000-3000/tcp is already used");
  t.equal(problem('"3001:1", "3000:1/udp", "1000-3000:1000-3000"'), "");
});

t.test("an upper-case protocol and an empty `published` are read as in Compose", async (t) => {
  t.strictSame(web("ports: [67:67/UDP]"), web("ports: [67:67/udp]"));
  t.strictSame(web("ports: [{target: 80, published: ''}]"), web("ports: [{target: 80}]"));
});

t.test(
  "an entry that names the wildcard address is public, and replaces no container",
  async (t) => {
    const parse = (port: string) => web(`ports: [${port}]`);
    t.strictSame(parse('"0.0.0.0:15432:5432"')?.publicPorts, ["15432/tcp"]);
    t.strictSame(parse('"[::]:15432:5432"')?.publicPorts, ["15432/tcp"]);
    t.strictSame(parse('"0.0.0.0::6379"')?.publicPorts, [":6379/tcp"]);
    t.equal(parse('"5432:5432"')?.publicPorts, undefined);
    t.equal(
      parse(`"\${BIND:-}:3306:3306"`)?.publicPorts,
      undefined,
      "an empty variable is no decision",
    );
    t.strictSame(parse('"0.0.0.0::6379"')?.template, parse('"6379"')?.template);
  },
);

t.test("endpoint_mode dnsrr is stored outside the template, and exported", async (t) => {
  const spec = web("deploy: {endpoint_mode: dnsrr}");
  const plain = web("deploy: {endpoint_mode: vip}");
  t.strictSame(spec, { ...plain, network: { resolvesToTasks: true } });
  const exported = renderManifestText({ namespace: spec.namespace, services: [spec] });
  t.strictSame(parseValid(exported).services, [spec]);
});

t.test("a long range in expose is refused if its ports cannot be detected", async (t) => {
  const problemsOf = (range: string) => findProblems(webFile(`expose: ["${range}"]`)).join();
  t.match(problemsOf("30000-40000/udp"), /30000-40000\/udp.*from 32768 up.*shorten the range/);
  for (const range of ["40000-40999/udp", "10000-20000/udp", "30000-40000"])
    t.equal(problemsOf(range), "", range);
});
