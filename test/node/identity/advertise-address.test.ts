import t from "tap";
import {
  chooseAdvertiseAddress,
  listHostAddresses,
} from "../../../src/node/identity/advertise-address.ts";
import { readSettings } from "../../../src/node/settings.ts";

const settingsOf = (flags: Readonly<Record<string, string>> = {}) =>
  readSettings({ name: "n1", dataDir: "/d", ...flags }, {});

function interfaceInfo(
  address: string,
  rest: { readonly internal?: boolean; readonly scopeid?: number } = {},
) {
  const family = address.includes(":") ? ("IPv6" as const) : ("IPv4" as const);
  const { internal = false, scopeid = 0 } = rest;
  const common = { address, netmask: "", mac: "", internal, cidr: null };
  return family === "IPv6" ? { ...common, family, scopeid } : { ...common, family };
}

t.test("loopback, link-local and engine addresses are excluded", async (t) => {
  const found = listHostAddresses({
    lo: [interfaceInfo("127.0.0.1", { internal: true })],
    podman0: [interfaceInfo("10.88.0.1")],
    docker0: [interfaceInfo("172.17.0.1")],
    eth0: [
      interfaceInfo("fe80::1", { scopeid: 2 }),
      interfaceInfo("2001:db8::1"),
      interfaceInfo("10.0.0.1"),
    ],
    wlan0: [interfaceInfo("192.168.1.7")],
  });
  t.strictSame(found, ["10.0.0.1", "192.168.1.7", "2001:db8::1"]);
});

t.test("the known address is kept while the host has it", async (t) => {
  const present = ["10.0.0.1", "192.168.1.7"];
  const others: readonly string[] = [];
  const choose = (known: string | undefined, flags = {}) =>
    chooseAdvertiseAddress(settingsOf(flags), { known, others, present });
  t.equal(await choose("192.168.1.7:7946"), "192.168.1.7:7946", "even if it is not the first");
  t.equal(await choose("192.168.1.7:7946", { listen: "0.0.0.0:8000" }), "192.168.1.7:8000");
  t.equal(await choose("192.168.1.6:7946"), "10.0.0.1:7946", "it is gone");
  t.equal(await choose(undefined), "10.0.0.1:7946");
  t.equal(await choose("10.0.0.1:7946", { advertise: "example.com:1" }), "example.com:1");
  t.equal(await choose("10.0.0.1:7946", { listen: "10.9.9.9:1" }), "10.9.9.9:1");
});

t.test("without a known address, the source address towards the peers is used", async (t) => {
  const others = ["no-address.example:7946", "127.0.0.1:7946"];
  const present = ["10.0.0.1"];
  t.equal(await chooseAdvertiseAddress(settingsOf(), { others, present }), "127.0.0.1:7946");
  t.equal(
    await chooseAdvertiseAddress(settingsOf(), { others: [], present: [] }),
    "127.0.0.1:7946",
  );
});
