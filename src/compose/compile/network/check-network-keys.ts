// Reports Compose network keys that Skein does not implement, such as `driver` and `ipam`.

import { replaceAddresses, soleSubnet } from "../../../model/spec/network/replace-addresses.ts";
import type { ServiceSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { asksForNothing, ruleOf } from "../../load/check-key.ts";
import type { Section } from "../../load/section.ts";
import { shortened, type Tree } from "../../schema/tree.ts";
import type { CompiledService } from "../compile-service.ts";
import { withChosenAddresses } from "./chosen-addresses.ts";
import type { Membership, Networks } from "./compile-networks.ts";

type Memberships = ReadonlyMap<string, Membership>;

const onTheLan = "publish the service's `ports`, or give it `network_mode: host`";
/** Drivers that do something other than connect services, with an alternative for each. */
const foreignDrivers = new Map([
  ["macvlan", { does: "gives containers addresses on the host's LAN", hint: onTheLan }],
  ["ipvlan", { does: "gives containers addresses on the host's LAN", hint: onTheLan }],
  ["host", { does: "uses the host's network", hint: "write `network_mode: host`" }],
  ["null", { does: "disables networking", hint: "write `network_mode: none`" }],
]);

/** Matched against `NAME=VALUE`. Ignoring one would leave a network more open than intended. */
const closingOptions = [
  { pattern: /\.enable_icc=(?:false|f|0)$/i, hint: "use `x-network.allow`" },
  {
    pattern:
      /\.(?:enable_ip_masquerade=(?:false|f|0)|inhibit_ipv4=(?:true|t|1)|gateway_mode_ipv4=isolated)$/i,
    hint: "write `internal: true`",
  },
  {
    pattern: /\.host_binding_ipv4=(?!0\.0\.0\.0$)/,
    hint: "remove it, and the `ports` that must not be public",
  },
];

const byName = "services get addresses from the cluster's range: connect to them by name";
/** Keys whose values a service's settings may refer to, with a hint for each. */
const toldKeys = new Map([
  ["ipam", byName],
  ["ipv4_address", byName],
  ["ipv6_address", byName],
  ["link_local_ips", byName],
  ["interface_name", "a container has one interface, `eth0`"],
]);

/**
 * In Skein, a network is only a connectivity policy, with no driver or subnet. Such keys get a
 * notice, or an error if a service visibly depends on a value that cannot be substituted. Returns
 * the memberships with the addresses to substitute.
 */
export function checkNetworkKeys(
  networks: Networks,
  services: readonly CompiledService[],
  plain: Memberships,
): Memberships {
  const memberships = withChosenAddresses(plain, services, networks);
  const keys = [
    ...networks.values().flatMap(({ section }) => idleKeysOf(section, "network")),
    ...services
      .flatMap(({ section }) => section.references("networks"))
      .flatMap(({ section }) => idleKeysOf(section, "attachment")),
  ];
  const told = keys.some(({ key }) => toldKeys.has(key)) ? services : [];
  const mentions = mentionsIn(told.map(({ spec }) => withoutReplaced(spec, memberships)));
  const allMentions = mentionsIn(told.map(({ spec }) => spec));
  for (const { section, kind, key, keyPosition, value } of keys) {
    const { diagnostics } = section;
    const refusal = kind === "network" ? refusalOf(section, key) : undefined;
    const hint = toldKeys.get(key);
    const named = hint && valuesIn(value).find((text) => mentions.has(text));
    if (refusal !== undefined) {
      diagnostics.neverIgnored(value.position, refusal.what, refusal.hint);
    } else if (named) {
      const what = `${mentions.get(named)} relies on \`${shortened(named)}\`, but \`${key}\` is not supported`;
      diagnostics.notYet(value.position, what, hint);
    } else if (hint && valuesIn(value).some((text) => allMentions.has(text))) {
      diagnostics.notice(
        keyPosition,
        `where a service's settings refer to the value of \`${key}\`, the cluster's own address is substituted`,
        "images and mounted files are not changed, and no process can listen on such an address",
      );
    } else {
      diagnostics.remark(keyPosition, `\`${key}\` has no effect`, hint);
    }
  }
  return memberships;
}

function withoutReplaced(spec: ServiceSpec, memberships: Memberships): ServiceSpec {
  const isReplaced = (written: string) =>
    written === soleSubnet(memberships.get(spec.name)?.attachments) ||
    memberships
      .values()
      .some(({ attachments }) => attachments.some((on) => on.address === written));
  const template = replaceAddresses(spec.template, (each) => (isReplaced(each) ? "" : each));
  return { ...spec, template };
}

function idleKeysOf(section: Section, kind: "network" | "attachment") {
  return [...section.entries].flatMap(([key, entry]) => {
    const rule = ruleOf(kind, key);
    const isIdle = rule?.status === "no-effect" && !asksForNothing(entry.value, rule.defaults);
    return isIdle ? { section, kind, key, ...entry } : [];
  });
}

function refusalOf(network: Section, key: string) {
  if (key === "driver") {
    const name = network.text(key) ?? "";
    const driver = foreignDrivers.get(name);
    if (driver === undefined) return undefined;
    return {
      what: `\`driver: ${name}\` ${driver.does}, which is not supported`,
      hint: driver.hint,
    };
  }
  for (const [name, { text }] of key === "driver_opts" ? network.pairs(key) : []) {
    const option = closingOptions.find(({ pattern }) => pattern.test(`${name}=${text}`));
    if (option === undefined) continue;
    const what = `\`${name.split(".").at(-1)}\` restricts a network in a way that is not supported`;
    return { what, hint: option.hint };
  }
  return undefined;
}

/** Collects addresses, with a subnet as its first address. Skips the IPAM driver and options. */
function valuesIn(tree: Tree): readonly string[] {
  // No connection comes from an IPv6 subnet, so trusting one has no effect.
  if (tree.kind === "scalar" && /:.*\//.test(tree.text)) return [];
  if (tree.kind === "scalar") return [tree.text.replace(/\/\d+$/, "").toLowerCase()];
  if (tree.kind === "list") return tree.items.flatMap(valuesIn);
  return [...tree.entries].flatMap(([key, { value }]) =>
    key === "driver" || key === "options" ? [] : valuesIn(value),
  );
}

/** Names and IPv4 addresses; IPv6 addresses. */
const wordPatterns = [/\w+(?:\.\w+)*/g, /[\da-f:]{3,}/g];

/** Maps each word in the services' settings to one location where it occurs. */
function mentionsIn(specs: readonly ServiceSpec[]): ReadonlyMap<string, string> {
  const mentions = new Map<string, string>();
  for (const spec of specs) {
    for (const [key, texts = []] of Object.entries(settingsOf(spec.template))) {
      const text = texts.join(" ").toLowerCase();
      const place = `\`${key}\` of \`${spec.name}\``;
      for (const word of wordPatterns.flatMap((each) => text.match(each) ?? [])) {
        mentions.set(word, place);
      }
    }
  }
  return mentions;
}

function settingsOf({ environment, command, entrypoint, healthCheck, engine }: TaskTemplate) {
  return {
    environment: Object.values(environment),
    command,
    entrypoint,
    healthcheck: healthCheck?.test.kind === "command" ? healthCheck.test.argv : [],
    dns: engine?.dnsServers,
    extra_hosts: engine?.extraHosts?.map(({ address }) => address),
  };
}
