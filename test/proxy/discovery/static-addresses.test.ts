import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { substituteClusterAddresses } from "../../../src/model/state/index.ts";
import { findProblems, parseValid } from "../../compose/parse.ts";
import { DiscoveryFixture, defined } from "./discovery-fixture.ts";

const file = `name: shop
services:
  filter:
    image: filter:1
    dns: 10.5.0.2
    environment: {UP: "10.5.0.2#53;10.5.0.20;110.5.0.2", TRUSTED: 10.5.0.0/24}
    networks: [inner]
  resolver:
    image: resolver:1
    networks: {inner: {ipv4_address: 10.5.0.2}}
networks:
  inner: {ipam: {config: [{subnet: 10.5.0.0/24}]}}
`;

t.test("static Compose addresses in settings are replaced by cluster addresses", async (t) => {
  const manifest = parseValid(file);
  const [filter, resolver] = manifest.services;
  const cluster = new DiscoveryFixture()
    .add("blog/resolver", ["n1"], { ...resolver, namespace: "blog" })
    .add("filter", ["n1"], filter)
    .add("resolver", ["n2"], resolver);
  const { address } = cluster.entry("resolver.1");
  t.strictSame(
    substituteClusterAddresses(cluster.state, defined(filter), defined(filter).template)
      .environment,
    {
      UP: `${address}#53;10.5.0.20;110.5.0.2`,
      TRUSTED: cluster.state.addresses?.range,
    },
  );
  t.strictSame(cluster.entry("filter").service.dnsServers, [address]);
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
});

t.test("a trusted subnet is rejected if it would widen to another network", async (t) => {
  t.match(findProblems(file.replace("[inner]", "[inner, default]")).join(), "relies on `10.5.0.0`");
});
