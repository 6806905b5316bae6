import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { substituteClusterAddresses } from "../../../src/model/state/index.ts";
import { problemsOf, valid } from "../../compose/parse.ts";
import { known, Town } from "./town.ts";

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
  const manifest = valid(file);
  const [filter, resolver] = manifest.services;
  const town = new Town()
    .add("blog/resolver", ["n1"], { ...resolver, namespace: "blog" })
    .add("filter", ["n1"], filter)
    .add("resolver", ["n2"], resolver);
  const { address } = town.entry("resolver.1");
  t.strictSame(
    substituteClusterAddresses(town.state, known(filter), known(filter).template).environment,
    {
      UP: `${address}#53;10.5.0.20;110.5.0.2`,
      TRUSTED: town.state.addresses?.range,
    },
  );
  t.strictSame(town.entry("filter").service.dnsServers, [address]);
  t.strictSame(valid(renderManifestText(manifest)).services, manifest.services);
});

t.test("a trusted subnet is rejected if it would widen to another network", async (t) => {
  t.match(problemsOf(file.replace("[inner]", "[inner, default]")).join(), "relies on `10.5.0.0`");
});
