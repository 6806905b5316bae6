import t from "tap";
import { gossipTimings } from "../../src/gossip/index.ts";
import { type DaemonFlags, readSettings } from "../../src/node/settings.ts";
import { raftTimings } from "../../src/raft/index.ts";

function read(flags: DaemonFlags, environment: NodeJS.ProcessEnv = {}) {
  return readSettings({ name: "n1", ...flags }, environment);
}

t.test("flags override the environment, which overrides defaults", async (t) => {
  t.match(read({}, { HOME: "/home/x" }), { listen: { host: "*", port: 7946 }, httpPort: 80 });
  t.equal(read({}, { SKEIN_HTTP_PORT: "8080" }).httpPort, 8080);
  t.equal(read({ httpPort: "81" }, { SKEIN_HTTP_PORT: "8080" }).httpPort, 81);
});

t.test("every timing profile exists for Raft and gossip, and is selected by name", async (t) => {
  t.equal(read({}).timing, "lan");
  t.equal(read({}, { SKEIN_TIMING: "wan" }).timing, "wan");
  t.strictSame(Object.keys(raftTimings).sort(), Object.keys(gossipTimings).sort());
  for (const timing of Object.keys(raftTimings)) t.equal(read({ timing }).timing, timing);
});

t.test("IPv4 and IPv6 addresses get the default port", async (t) => {
  t.strictSame(read({ join: "10.0.0.1, [fd00::1]:80" }).join, ["10.0.0.1:7946", "[fd00::1]:80"]);
  t.strictSame(read({ listen: "[::]:7000" }).listen, { host: "::", port: 7000 });
});

t.test("a token can come from a flag, a file or the environment, in that order", async (t) => {
  const both = { SKEIN_TOKEN: "abc", SKEIN_TOKEN_FILE: "/token" };
  t.match(read({}, both), { tokenFile: "/token", token: undefined });
  t.match(read({ token: "def" }, both), { tokenFile: undefined, token: "def" });
  t.equal(read({}, { SKEIN_TOKEN: "abc" }).token, "abc");
});

const wrong: readonly { readonly flags: DaemonFlags; readonly message: RegExp }[] = [
  { flags: { name: "No Such_Name" }, message: /name/ },
  { flags: { listen: "a b" }, message: /--listen: "a b"/ },
  { flags: { label: ["zone"] }, message: /--label: "zone" is not NAME=VALUE/ },
  { flags: { timing: "moon" }, message: /timing/ },
  { flags: { runtime: "podman" }, message: /runtime/ },
  { flags: { voters: "4" }, message: /voters: must be 1, 3, 5 or 7/ },
  { flags: { httpPort: "many" }, message: /httpPort/ },
];

t.test("an invalid setting is rejected by name", async (t) => {
  for (const { flags, message } of wrong) t.throws(() => read(flags), { code: "usage", message });
});

t.test("issuer settings are validated", async (t) => {
  t.match(readSettings({ issuerResolver: "[::1]:53" }, { SKEIN_ISSUER: "local" }), {
    issuer: "local",
    issuerResolver: "[::1]:53",
  });
  t.throws(() => readSettings({ issuer: "http://issuer.test" }, {}), /--issuer: must be local, or/);
  t.throws(() => readSettings({ issuerResolver: "10.0.0.1:0" }, {}), /--issuer-resolver/);
  t.throws(() => readSettings({ dnsHook: "hook" }, {}), /absolute path/);
});

t.test("the zones of the DNS hook are domain names, and need the hook", async (t) => {
  const dnsHook = "/hook";
  const environment = { SKEIN_DNS_HOOK_ZONE: "Shop.test., b.test" };
  t.strictSame(readSettings({ dnsHook }, environment).dnsHookZones, ["shop.test", "b.test"]);
  t.equal(readSettings({ dnsHookZone: [""] }, environment).dnsHookZones, undefined);
  t.throws(() => readSettings({}, environment), /requires --dns-hook/);
  for (const zone of ["*.shop.test", ".", "192.0.2.1"])
    t.throws(() => readSettings({ dnsHook, dnsHookZone: [zone] }, {}), /not a domain name/, zone);
});

t.test("HTTPS defaults to 443 only if HTTP is on 80, and can be set explicitly", async (t) => {
  t.has(read({}), { httpsPort: 443, isHttpsPortDefault: true });
  for (const flags of [{ httpPort: "8080" }, { httpsPort: "off" }, { listen: "*:443" }])
    t.equal(read(flags).httpsPort, undefined);
  t.equal(read({ httpsPort: "443" }).isHttpsPortDefault, undefined);
  t.equal(read({ httpPort: "8080" }, { SKEIN_HTTPS_PORT: "8443" }).httpsPort, 8443);
  t.throws(() => read({ httpsPort: "80" }), /80 is already used by --http-port/);
  t.throws(() => read({ httpsPort: "no" }), /from 1 to 65535, or off/);
});

t.test(
  "the certificate lifetime takes any duration, and an error names the flag and value",
  async (t) => {
    t.equal(read({}, { SKEIN_CERTIFICATE_LIFETIME: "1h30m" }).certificateLifetimeMs, 5_400_000);
    t.equal(read({ certificateLifetime: "3650d" }).certificateLifetimeMs, 3_650 * 86_400_000);
    for (const text of ["soon", "9s"]) {
      const message = new RegExp(`--certificate-lifetime.*"${text}"`);
      t.throws(() => read({ certificateLifetime: text }), { message });
    }
  },
);
