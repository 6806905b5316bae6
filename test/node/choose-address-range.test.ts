import t from "tap";
import { chooseAddressRange } from "../../src/node/choose-address-range.ts";
import { parseRouteTables } from "../../src/proxy/discovery/host-routes.ts";

const usual = `default via 10.0.0.254 dev eth0
128.0.0.0/1 dev wg0 table 51820 scope link
10.0.0.0/24 dev eth0 proto kernel scope link src 10.0.0.1
blackhole 198.18.0.0/15
local 198.18.0.0/15 dev lo table local scope host
`;

const choose = (route: string, addressRange?: string) =>
  chooseAddressRange({ names: "nftables", addressRange }, async () =>
    parseRouteTables(usual + route),
  );

t.test("chooseAddressRange avoids the networks of every routing table", async (t) => {
  t.equal(await choose(""), undefined);
  t.equal(await choose("", "10.1.0.0/16"), "10.1.0.0/16");
  t.equal(await choose("198.19.249.0/24 via 10.0.0.254 dev eth0 table 52"), "198.18.0.0/16");
  t.equal(await choose("198.18.0.7 dev tailscale0 table 52"), "198.19.0.0/16");
  t.equal(await choose("local 198.18.0.1 dev tun0 table local scope host"), "198.19.0.0/16");
});

t.test(
  "chooseAddressRange refuses if no candidate is free, or the configured range is not",
  async (t) => {
    await t.rejects(choose("198.18.0.0/15 dev tun0 table 7"), /on tun0\. Set --address-range/);
    await t.rejects(choose("", "10.0.0.0/16"), /10\.0\.0\.0\/16 overlaps 10\.0\.0\.0\/24 on eth0/);
  },
);
