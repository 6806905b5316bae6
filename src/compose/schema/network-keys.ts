import {
  boolean,
  noEffect,
  optionalText,
  pairs,
  type SectionRules,
  section,
  supported,
  text,
  texts,
} from "./key-rule.ts";

/** The keys of a service that say what it is called, and whom it meets. */
export const serviceNetworkKeys: SectionRules = {
  networks: supported(
    { kind: "references", section: "attachment" },
    "{default: {aliases: [store]}}",
    "The networks that it is on. Two services find and reach each other, on any machine, only where they have one in common. Default: `default`.",
  ),
  network_mode: supported(
    text,
    "service:api",
    "`host`: the network of its machine, where `ports` have no effect and the old task stops first. `none`: no network. `service:NAME`, or `container:NAME` with a `container_name` of the file: the container becomes part of the pod of that service. `bridge` and `default` are as good as no key. Any other word names an external network.",
  ),
  container_name: supported(
    optionalText,
    "shop-front",
    "One more name of the service, on all of its networks. `skein ps` shows it; several replicas are `NAME-1`, `NAME-2`, which resolve too. The engine has other names for the containers.",
  ),
  links: supported(
    texts,
    "[api:backend]",
    "`SERVICE` or `SERVICE:NAME`: that service starts first, and this one knows it by that name too. They need a network in common.",
  ),
  external_links: supported(
    texts,
    "[db.billing:ledger]",
    "`OTHER:NAME`: a name of this service's own for a service of another file. They need a network in common.",
  ),
  "x-network": supported(
    section("x-network"),
    "{allow: [api]}",
    "Who of those on its networks may call the service.",
  ),
};

export const xNetworkKeys: SectionRules = {
  allow: supported(
    texts,
    "[api, billing/report]",
    "Only these services and its own tasks: `NAME` of this file, or `NAMESPACE/NAME`. Its `ports` and `x-ingress` stay open to all. Default: all on its networks.",
  ),
};

const unlessNamed = "Refused where a service names one in its settings.";

export const networkKeys: SectionRules = {
  name: supported(
    optionalText,
    "shared",
    "What the cluster calls it: services of all namespaces that name the same are on one network. Default: `NAMESPACE_KEY`.",
  ),
  external: supported(
    { kind: "short", section: "external", shape: "true or false" },
    "true",
    "Whether it is shared with other files: its name is then the key as it stands. Nobody has to create it. `host` and `none` stand for that `network_mode`, as in Swarm.",
  ),
  internal: supported(
    boolean,
    "true",
    "A service that is on such networks only has no way out of the cluster. Default false.",
  ),
  labels: supported(pairs, "{team: shop}", "Labels, which `skein export` gives back."),
  attachable: noEffect("Whether other containers may join. They always may.", {
    defaults: [true],
  }),
  driver: noEffect("The kind of network. `macvlan`, `ipvlan`, `host` and `null` are refused.", {
    type: optionalText,
    defaults: ["default", "bridge", "overlay"],
  }),
  driver_opts: noEffect("Options of the driver. Those that close something are refused.", {
    type: pairs,
  }),
  ipam: noEffect(
    "The addresses that it has. A service on this network alone that names the subnet in its settings is told the cluster's range; other mentions are refused.",
  ),
  enable_ipv4: noEffect("Services always have addresses of that kind.", { defaults: [true] }),
  enable_ipv6: noEffect("Services have no addresses of that kind.", { defaults: [false] }),
};

/** What a service says of a network that it is on. */
export const attachmentKeys: SectionRules = {
  aliases: supported(texts, "[store]", "More names of the service, for those on this network."),
  ipv4_address: noEffect(
    "An address of one's choice. In `environment`, `command`, `entrypoint`, `dns` and `extra_hosts` it is replaced by the one that the cluster gives.",
  ),
  ipv6_address: noEffect(`An address of one's choice. ${unlessNamed}`),
  link_local_ips: noEffect(`More addresses. ${unlessNamed}`),
  interface_name: noEffect(`The name of the interface. ${unlessNamed}`, { defaults: ["eth0"] }),
  priority: noEffect("Which network comes first."),
  gw_priority: noEffect("Which network leads out."),
  driver_opts: noEffect("Options of the driver."),
  mac_address: noEffect("A fixed MAC address."),
};
