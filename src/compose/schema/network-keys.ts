// Key schema of networks, DNS aliases and network policy.

import {
  boolean,
  noEffect,
  optionalText,
  pairs,
  type SectionSchema,
  section,
  supported,
  text,
  texts,
} from "./key-schema.ts";

/** The network keys of a service. */
export const serviceNetworkKeys: SectionSchema = {
  networks: supported(
    { kind: "references", section: "attachment" },
    "{default: {aliases: [store]}}",
    "The networks to join. Two services can resolve and reach each other, across nodes, only if they share one. Default: `default`.",
  ),
  network_mode: supported(
    text,
    "service:api",
    "`host`: the host's network; `ports` have no effect, and updates stop the old task first. `none`: no network. `service:NAME`, or `container:NAME` with a `container_name` in the file: the container joins that service's pod. `bridge` and `default` are the same as omitting the key. Any other value is the name of an external network.",
  ),
  container_name: supported(
    optionalText,
    "shop-front",
    "An additional DNS name of the service, on all its networks. `skein ps` shows it; several replicas are `NAME-1`, `NAME-2`, which resolve too. The containers have different names in the engine.",
  ),
  links: supported(
    texts,
    "[api:backend]",
    "`SERVICE` or `SERVICE:NAME`: that service starts first, and this one can also resolve it as `NAME`. They must share a network.",
  ),
  external_links: supported(
    texts,
    "[db.billing:ledger]",
    "`OTHER:NAME`: an alias, visible only to this service, for a service in another file. They must share a network.",
  ),
  "x-network": supported(
    section("x-network"),
    "{allow: [api]}",
    "Network policy: which services on its networks may connect to it.",
  ),
};

export const xNetworkKeys: SectionSchema = {
  allow: supported(
    texts,
    "[api, billing/report]",
    "Allows only these services and its own tasks: `NAME` in this file, or `NAMESPACE/NAME`. Its `ports` and `x-ingress` stay public. Default: all services on its networks.",
  ),
};

const rejectedIfReferenced = "Rejected if a service's settings refer to it.";

export const networkKeys: SectionSchema = {
  name: supported(
    optionalText,
    "shared",
    "Its name in the cluster. Services in any namespace that use the same name share the network. Default: `NAMESPACE_KEY`.",
  ),
  external: supported(
    { kind: "short", section: "external", shape: "true or false" },
    "true",
    "Whether it is shared with other files. Its name is then the key, without a prefix, and it need not be created first. `host` and `none` select that `network_mode`, as in Swarm.",
  ),
  internal: supported(
    boolean,
    "true",
    "A service that is only on internal networks cannot connect out of the cluster. Default false.",
  ),
  labels: supported(pairs, "{team: shop}", "Labels, which `skein export` preserves."),
  attachable: noEffect("Whether other containers may join. They always may.", {
    defaults: [true],
  }),
  driver: noEffect("The network driver. `macvlan`, `ipvlan`, `host` and `null` are rejected.", {
    type: optionalText,
    defaults: ["default", "bridge", "overlay"],
  }),
  driver_opts: noEffect("Options of the driver. Those that restrict traffic are rejected.", {
    type: pairs,
  }),
  ipam: noEffect(
    "The network's subnets. If a service is only on this network, the subnet in its settings is replaced by the cluster's range; other references are rejected.",
  ),
  enable_ipv4: noEffect("Services always have IPv4 addresses.", { defaults: [true] }),
  enable_ipv6: noEffect("Services have no IPv6 addresses.", { defaults: [false] }),
};

/** The options of a service's attachment to a network. */
export const attachmentKeys: SectionSchema = {
  aliases: supported(texts, "[store]", "Additional DNS names of the service on this network."),
  ipv4_address: noEffect(
    "A static address. In `environment`, `command`, `entrypoint`, `dns` and `extra_hosts` it is replaced by the address that the cluster assigns.",
  ),
  ipv6_address: noEffect(`A static address. ${rejectedIfReferenced}`),
  link_local_ips: noEffect(`Additional addresses. ${rejectedIfReferenced}`),
  interface_name: noEffect(`The name of the interface. ${rejectedIfReferenced}`, {
    defaults: ["eth0"],
  }),
  use_service_name_alias: supported(
    boolean,
    "false",
    "With `false`, the service's bare name does not resolve on this network, nor do the names of the other containers of its pod. Its aliases, `links` to it and names with its namespace still do. Default true.",
  ),
  priority: noEffect("The order in which networks are attached."),
  gw_priority: noEffect("Selects the network of the default gateway."),
  driver_opts: noEffect("Options of the driver."),
  mac_address: noEffect("A fixed MAC address."),
};
