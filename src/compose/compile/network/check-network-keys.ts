// Reports Compose network keys that Skein does not implement, such as `driver` and `ipam`.

import { replaceAddresses, soleSubnet } from "../../../model/spec/network/replace-addresses.ts";
import type { ServiceSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { findKeySchema, isDefaultValue } from "../../load/check-key.ts";
import type { Section } from "../../load/section.ts";
import { excerpt, type Tree } from "../../schema/tree.ts";
import type { CompiledService } from "../compile-service.ts";
import type { NetworkMembership, Networks } from "./compile-networks.ts";
import { withStaticAddresses } from "./static-addresses.ts";

type Memberships = ReadonlyMap<string, NetworkMembership>;

const lanHint = "publish the service's `ports`, or give it `network_mode: host`";
/** Drivers that do something other than connect services, with an alternative for each. */
const unsupportedDrivers = new Map([
  ["macvlan", { effect: "gives containers addresses on the host's LAN", hint: lanHint }],
  ["ipvlan", { effect: "gives containers addresses on the host's LAN", hint: lanHint }],
  ["host", { effect: "uses the host's network", hint: "write `network_mode: host`" }],
  ["null", { effect: "disables networking", hint: "write `network_mode: none`" }],
]);

/** Matched against `NAME=VALUE`. Ignoring one would leave a network more open than intended. */
const isolationOptions = [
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

const useNameHint = "services get addresses from the cluster's range: connect to them by name";
/** Keys whose values a service's settings may refer to, with a hint for each. */
const referenceableKeys = new Map([
  ["ipam", useNameHint],
  ["ipv4_address", useNameHint],
  ["ipv6_address", useNameHint],
  ["link_local_ips", useNameHint],
  ["interface_name", "a container has one interface, `eth0`: use that name"],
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
  const memberships = withStaticAddresses(plain, services, networks);
  const keys = [
    ...networks.values().flatMap(({ section }) => findIgnoredKeys(section, "network")),
    ...services
      .flatMap(({ section }) => section.references("networks"))
      .flatMap(({ section }) => findIgnoredKeys(section, "attachment")),
  ];
  const candidates = keys.some(({ key }) => referenceableKeys.has(key)) ? services : [];
  const mentions = collectMentions(
    candidates.map(({ spec }) => withoutReplaced(spec, memberships)),
  );
  const allMentions = collectMentions(candidates.map(({ spec }) => spec));
  for (const { section, kind, key, keyPosition, value } of keys) {
    const { diagnostics } = section;
    const refusal = kind === "network" ? findUnsupported(section, key) : undefined;
    const hint = referenceableKeys.get(key);
    const referenced = hint && collectValues(value).find((text) => mentions.has(text));
    if (refusal !== undefined) {
      diagnostics.neverIgnored(value.position, refusal.message, refusal.hint);
    } else if (referenced) {
      const message = `${mentions.get(referenced)} relies on \`${excerpt(referenced)}\`, but \`${key}\` is not supported`;
      diagnostics.unsupported(value.position, message, hint);
    } else if (hint && collectValues(value).some((text) => allMentions.has(text))) {
      diagnostics.notice(
        keyPosition,
        `where a service's settings refer to the value of \`${key}\`, the cluster's own address is substituted`,
        "images and mounted files are not changed, and no process can listen on such an address: use service names there, and listen on `0.0.0.0`",
      );
    } else {
      diagnostics.remark(keyPosition, `\`${key}\` has no effect`, hint ?? "you can remove it");
    }
  }
  return memberships;
}

function withoutReplaced(spec: ServiceSpec, memberships: Memberships): ServiceSpec {
  const isReplaced = (written: string) =>
    written === soleSubnet(memberships.get(spec.name)?.attachments) ||
    memberships
      .values()
      .some(({ attachments }) => attachments.some((attachment) => attachment.address === written));
  const template = replaceAddresses(spec.template, (each) => (isReplaced(each) ? "" : each));
  return { ...spec, template };
}

function findIgnoredKeys(section: Section, kind: "network" | "attachment") {
  return [...section.entries].flatMap(([key, entry]) => {
    const rule = findKeySchema(kind, key);
    const isIgnored = rule?.status === "no-effect" && !isDefaultValue(entry.value, rule.defaults);
    return isIgnored ? { section, kind, key, ...entry } : [];
  });
}

function findUnsupported(network: Section, key: string) {
  if (key === "driver") {
    const name = network.text(key) ?? "";
    const driver = unsupportedDrivers.get(name);
    if (driver === undefined) return undefined;
    return {
      message: `\`driver: ${name}\` ${driver.effect}, which is not supported`,
      hint: driver.hint,
    };
  }
  for (const [name, { text }] of key === "driver_opts" ? network.pairs(key) : []) {
    const option = isolationOptions.find(({ pattern }) => pattern.test(`${name}=${text}`));
    if (option === undefined) continue;
    const message = `\`${name.split(".").at(-1)}\` restricts a network in a way that is not supported`;
    return { message, hint: option.hint };
  }
  return undefined;
}

/** Collects addresses, with a subnet as its first address. Skips the IPAM driver and options. */
function collectValues(tree: Tree): readonly string[] {
  // No connection comes from an IPv6 subnet, so trusting one has no effect.
  if (tree.kind === "scalar" && /:.*\//.test(tree.text)) return [];
  if (tree.kind === "scalar") return [tree.text.replace(/\/\d+$/, "").toLowerCase()];
  if (tree.kind === "list") return tree.items.flatMap(collectValues);
  return [...tree.entries].flatMap(([key, { value }]) =>
    key === "driver" || key === "options" ? [] : collectValues(value),
  );
}

/** Names and IPv4 addresses; IPv6 addresses. */
const wordPatterns = [/\w+(?:\.\w+)*/g, /[\da-f:]{3,}/g];

/** Maps each word in the services' settings to one location where it occurs. */
function collectMentions(specs: readonly ServiceSpec[]): ReadonlyMap<string, string> {
  const mentions = new Map<string, string>();
  for (const spec of specs) {
    for (const [key, texts = []] of Object.entries(listSettings(spec.template))) {
      const text = texts.join(" ").toLowerCase();
      const location = `\`${key}\` of \`${spec.name}\``;
      for (const word of wordPatterns.flatMap((each) => text.match(each) ?? [])) {
        mentions.set(word, location);
      }
    }
  }
  return mentions;
}

function listSettings({ environment, command, entrypoint, healthCheck, engine }: TaskTemplate) {
  return {
    environment: Object.values(environment),
    command,
    entrypoint,
    healthcheck: healthCheck?.test.kind === "command" ? healthCheck.test.argv : [],
    dns: engine?.dnsServers,
    extra_hosts: engine?.extraHosts?.map(({ address }) => address),
  };
}
