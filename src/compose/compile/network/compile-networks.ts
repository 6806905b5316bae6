// Compiles the top-level `networks` and each service's network membership.

import { didYouMean } from "../../../lib/did-you-mean.ts";
import { defaultAttachment, networkName } from "../../../model/spec/network/network-names.ts";
import type { NetworkAttachment } from "../../../model/spec/network/network-spec.ts";
import type { TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import { compileLabels } from "../container/compile-environment.ts";
import { readExternal } from "../external.ts";
import type { PodGroup, RelatedService } from "../pods/pod-groups.ts";

type Member = RelatedService & { readonly section: Section };
type Mode = TaskTemplate["networkMode"];

/** The top-level `networks`, by key. */
export type Networks = ReadonlyMap<
  string,
  { readonly network: NetworkAttachment; readonly section: Section }
>;

/** A service's networks. Without attachments or a `mode`, it is on the default network. */
export type NetworkMembership = {
  readonly mode: Mode;
  readonly attachments: readonly NetworkAttachment[];
};

/** An unused network must be well-formed, but may have unsupported settings. */
export function compileNetworks(
  top: Section,
  services: readonly Member[],
  { namespace, inactive }: { readonly namespace: string; readonly inactive: Diagnostics },
): Networks {
  const used = new Set(
    services.flatMap(({ section, relations }) => {
      const keys = section.references("networks").map(({ name }) => name);
      const isElsewhere = (relations.networkMode ?? relations.networkOwner) !== undefined;
      return keys.length > 0 || isElsewhere ? keys : defaultAttachment.key;
    }),
  );
  const declared = top.named(
    "networks",
    (key) => `in network \`${key}\``,
    (_tree, key) => (used.has(key) ? top.diagnostics : inactive),
  );
  return new Map(
    declared.map(({ name: key, section }) => {
      const { isExternal, name = isExternal ? key : undefined } = readExternal(section);
      const labels = compileLabels(section, section.diagnostics);
      const network: NetworkAttachment = {
        key,
        ...(name !== undefined && name !== networkName(namespace, { key }) && { name }),
        ...(section.boolean("internal") && { isInternal: true }),
        ...(isExternal && { isExternal }),
        ...(Object.keys(labels).length > 0 && { labels }),
      };
      return [key, { network, section }];
    }),
  );
}

/** Returns memberships by Compose service name. A pod joins the networks of all its containers. */
export function compileMemberships(
  groups: readonly PodGroup[],
  services: readonly Member[],
  networks: Networks,
): ReadonlyMap<string, NetworkMembership> {
  const byName = new Map(services.map((each) => [each.name, each]));
  return new Map(
    groups.flatMap(({ members }) => {
      const containers = members.flatMap((name) => byName.get(name) ?? []);
      const membership = compileMembership(containers, networks);
      return members.map((name) => [name, membership] as const);
    }),
  );
}

function compileMembership(containers: readonly Member[], networks: Networks): NetworkMembership {
  const defaultNetwork = networks.get(defaultAttachment.key)?.network ?? defaultAttachment;
  const declared = containers.flatMap((member) => {
    const attachments = compileAttachments(member, networks);
    const { networkOwner } = member.relations;
    if (networkOwner === undefined) {
      return { member, attachments, mode: resolveMode(member, attachments, defaultNetwork) };
    }
    if (attachments.length > 0) {
      const message = `\`networks\` has no effect here, because the container uses the network of \`${networkOwner.text}\``;
      member.diagnostics.notice(member.section.positionOf("networks"), message, "set it there");
    }
    return [];
  });
  const [first] = declared;
  const mode = first?.mode;
  for (const { member } of declared.filter((each) => each.mode !== mode)) {
    member.diagnostics.problem(
      member.section.positionOf("network_mode"),
      `\`${member.name}\` is in the same pod as \`${first?.member.name}\`, but has a different \`network_mode\``,
      "use the same mode for both",
    );
  }
  // On the host network, a service resolves the names of `default` and always has outbound access.
  if (
    mode === "none" ||
    (mode === "host" && (defaultNetwork.isInternal || impliedMode(defaultNetwork)))
  ) {
    return { mode, attachments: [] };
  }
  const named =
    mode === undefined ? mergeAttachments(declared.flatMap(({ attachments }) => attachments)) : [];
  const attachments = named.length > 0 ? named : [defaultNetwork];
  return { mode, attachments: attachments.every(isDefault) ? [] : attachments };
}

function compileAttachments(
  { section, relations, diagnostics }: Member,
  networks: Networks,
): NetworkAttachment[] {
  if (relations.network !== undefined) {
    if (section.has("networks")) section.reject("network_mode", "omitted when `networks` is set");
    const key = relations.network;
    const message = `\`network_mode\` is read as the external network \`${excerpt(key)}\``;
    diagnostics.remark(
      section.positionOf("network_mode"),
      message,
      "list it under `networks` to make that explicit",
    );
    return [{ key, name: key, isExternal: true }];
  }
  return section.references("networks").map(({ name: key, position, section: entry }) => {
    if (key !== defaultAttachment.key && !networks.has(key)) {
      const hint = () =>
        didYouMean(key, networks.keys()) ??
        `add \`${excerpt(key)}:\` under the top-level \`networks:\``;
      diagnostics.problem(position, `the network \`${excerpt(key)}\` is not declared`, hint);
    }
    const aliases = entry.texts("aliases").flatMap(({ text }) => text || []);
    const hidesName = entry.boolean("use_service_name_alias") === false;
    return { key, ...networks.get(key)?.network, aliases, ...(hidesName && { hidesName }) };
  });
}

function resolveMode(
  member: Member,
  attachments: readonly NetworkAttachment[],
  defaultNetwork: NetworkAttachment,
): Mode {
  const { section, relations, diagnostics } = member;
  const { networkMode } = relations;
  if (attachments.length === 0) {
    if (section.text("network_mode") === "bridge") {
      const message = "`network_mode: bridge` is read as the network `default`";
      diagnostics.remark(
        section.positionOf("network_mode"),
        message,
        "use `networks` to isolate services",
      );
    }
    return networkMode ?? impliedMode(defaultNetwork);
  }
  const position = section.positionOf("networks");
  if (networkMode !== undefined) {
    const message = `a service with \`network_mode: ${networkMode}\` cannot be on \`networks\``;
    diagnostics.problem(position, message, "remove one of the two keys");
    return networkMode;
  }
  const mode = attachments.map(impliedMode).find((each) => each !== undefined);
  if (mode !== undefined && attachments.length > 1) {
    const message = `a service on the network \`${mode}\` cannot be on others as well`;
    diagnostics.problem(position, message, "keep that one, or the others");
  }
  return mode;
}

/** Swarm has no `network_mode`. Its files use the engine's built-in `host` and `none` networks. */
function impliedMode({ name, isExternal }: NetworkAttachment): Mode {
  return isExternal && (name === "host" || name === "none") ? name : undefined;
}

/** Deduplicates and sorts, so that the order does not change the spec. */
function mergeAttachments(attachments: readonly NetworkAttachment[]): readonly NetworkAttachment[] {
  const byKey = new Map<string, NetworkAttachment>();
  for (const { aliases: own = [], ...network } of attachments) {
    const earlier = byKey.get(network.key);
    const aliases = [...new Set([...own, ...(earlier?.aliases ?? [])])].sort();
    byKey.set(network.key, { ...earlier, ...network, ...(aliases.length > 0 && { aliases }) });
  }
  return [...byKey.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
}

function isDefault({ key, ...rest }: NetworkAttachment): boolean {
  return key === defaultAttachment.key && Object.keys(rest).length === 0;
}
