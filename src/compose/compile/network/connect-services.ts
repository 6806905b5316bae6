// Adds networks, DNS aliases and network policy to compiled services.

import { didYouMean } from "../../../lib/did-you-mean.ts";
import { networksOf } from "../../../model/spec/network/network-names.ts";
import type { NetworkSpec } from "../../../model/spec/network/network-spec.ts";
import { isLoopback } from "../../../model/spec/network/port-address.ts";
import { withPublicPorts } from "../../../model/spec/network/public-ports.ts";
import { servicePattern } from "../../../model/spec/service-name.ts";
import type { PositionedText, Section } from "../../load/section.ts";
import { endpointModes } from "../../schema/deploy-keys.ts";
import { excerpt } from "../../schema/tree.ts";
import { compileExternals } from "../compile-externals.ts";
import type { CompiledService } from "../compile-service.ts";
import type { PodGroup } from "../pods/pod-groups.ts";
import { addLinkDependencies, compileLinks, type LinkTargets } from "./compile-links.ts";
import type { NetworkMembership } from "./compile-networks.ts";

type File = {
  readonly top: Section;
  readonly namespace: string;
  readonly groups: readonly PodGroup[];
  /** By Compose service name. Includes services of inactive profiles. */
  readonly sections: ReadonlyMap<string, Section>;
  readonly memberships: ReadonlyMap<string, NetworkMembership>;
};

type Context = File & LinkTargets;

const serviceName = new RegExp(servicePattern);

export function connectServices(
  services: readonly CompiledService[],
  file: File,
): readonly CompiledService[] {
  const known = new Map(file.sections.keys().map((name) => [name, name]));
  for (const { name, members } of file.groups) {
    for (const each of [name, ...members]) known.set(each, name);
  }
  const hidden = new Set<string>();
  for (const [name, { attachments }] of file.memberships) {
    if (attachments.some(({ hidesName }) => hidesName)) hidden.add(known.get(name) ?? name);
  }
  const membersByPod = new Map(file.groups.map(({ name, members }) => [name, members]));
  const read = services.map((service) => {
    const { name } = service.spec;
    const members = membersByPod.get(name) ?? [];
    return { service, ...readNetwork({ name, members }, { ...file, known, hidden }) };
  });
  const taken = read.flatMap(({ service, names }) =>
    names.map((name) => [name.toLowerCase(), service.spec.name] as const),
  );
  const externals = compileExternals(file.top, new Map(taken));
  const shared = Object.keys(externals).length > 0 ? { externals } : {};
  const connected = read.map(({ service, links, network: own }) => {
    const network = { ...own, ...shared };
    const spec = { ...service.spec, ...(Object.keys(network).length > 0 && { network }) };
    return { ...withPortAccess({ ...service, spec }), links };
  });
  reportCaseCollisions(connected);
  reportUnreachableCallers(connected);
  for (const service of connected) reportExposure(service);
  return addLinkDependencies(connected);
}

function readNetwork({ name, members }: PodGroup, context: Context) {
  const sections = members.flatMap((each) => context.sections.get(each) ?? []);
  const attachments = [...(context.memberships.get(members[0] ?? name)?.attachments ?? [])];
  const containerNames = sections.flatMap((each) => each.text("container_name") ?? []);
  const aliases = [...new Set(containerNames)].filter((each) => each !== name).sort();
  const links = sections.flatMap((each) => compileLinks(each, context));
  const renamed = links.flatMap(({ alias, target }) => (alias ? [[alias, target] as const] : []));
  const allow = compileAllow(sections, context);
  const modes = sections.map((each) =>
    each.child("deploy")?.choice("endpoint_mode", endpointModes),
  );
  const network: NetworkSpec = {
    ...(attachments.length > 0 && { attachments }),
    ...(aliases.length > 0 && { aliases }),
    ...(renamed.length > 0 && { links: Object.fromEntries(renamed) }),
    ...(allow && { allow }),
    ...(modes.includes("dnsrr") && { resolvesToTasks: true }),
  };
  const names = [
    name,
    ...members,
    ...aliases,
    ...attachments.flatMap((attachment) => attachment.aliases ?? []),
  ];
  return { network, links, names };
}

/** An empty list denies all callers. */
function compileAllow(containers: readonly Section[], context: Context): string[] | undefined {
  const [section, ...others] = containers.flatMap((each) => each.child("x-network") ?? []);
  for (const { position, diagnostics } of others) {
    const message =
      "`x-network` applies to the whole pod, and another of its containers already sets it";
    diagnostics.problem(position, message, "keep one of them");
  }
  if (!section?.has("allow")) return undefined;
  return [...new Set(section.texts("allow").map((item) => resolveCaller(item, context)))].sort();
}

function resolveCaller(
  { text, position }: PositionedText,
  { known, namespace, top }: Context,
): string {
  const [, callerNamespace, name = text] = /^([a-z\d][a-z\d_-]{0,62})\/(.*)$/.exec(text) ?? [];
  if (!serviceName.test(name)) {
    const message = `\`${excerpt(text)}\` is not a valid service name`;
    top.diagnostics.problem(position, message, "write `NAME` or `NAMESPACE/NAME`");
  } else if (callerNamespace === undefined && !known.has(name)) {
    const hint = () =>
      didYouMean(name, known.keys()) ?? "write `NAMESPACE/NAME` for a service in another project";
    top.diagnostics.problem(position, `there is no service \`${name}\``, hint);
  }
  return (callerNamespace ?? namespace) === namespace ? (known.get(name) ?? name) : text;
}

function reportCaseCollisions(services: readonly CompiledService[]): void {
  const byLowerCase = Map.groupBy(services, ({ spec }) => spec.name.toLowerCase());
  for (const [first, second] of byLowerCase.values()) {
    second?.section.diagnostics.notice(
      second.position,
      `\`${first?.spec.name}\` and \`${second.spec.name}\` have the same DNS name, which is case-insensitive: a connection may reach either`,
      "rename one of them",
    );
  }
}

function reportUnreachableCallers(services: readonly CompiledService[]): void {
  const networks = new Map(services.map(({ spec }) => [spec.name, networksOf(spec)]));
  for (const { spec, section } of services) {
    const own = networksOf(spec);
    const unreachable = spec.network?.allow?.find((name) =>
      networks.get(name)?.isDisjointFrom(own),
    );
    if (unreachable === undefined) continue;
    const message = `\`${unreachable}\` is allowed to connect to \`${spec.name}\`, but shares no network with it`;
    section.diagnostics.notice(
      section.positionOf("x-network"),
      message,
      "put both on the same network",
    );
  }
}

/** Warns if a service that appears isolated is reachable from outside. */
function reportExposure({ spec, section, ports }: CompiledService): void {
  const { diagnostics } = section;
  const allow = spec.network?.allow;
  if (allow !== undefined && spec.template.networkMode === "host") {
    const message = `\`${spec.name}\` listens on its host's addresses, which \`x-network.allow\` does not protect`;
    diagnostics.notice(section.positionOf("x-network"), message, "use the host's firewall");
  }
  const port = ports.find((each) => !isLoopback(each.port.address));
  if (port === undefined || allow === undefined) return;
  diagnostics.notice(
    port.position,
    `\`x-network.allow\` does not protect the published ports of \`${spec.name}\``,
    "other services need no `ports` to reach it, so remove the port unless it should be public",
  );
}

/**
 * Records which entries name the wildcard address. As in Docker, a service with only internal networks
 * publishes nothing. Its template keeps the ports in mode `host`, which its node closes instead.
 */
function withPortAccess(service: CompiledService): CompiledService {
  const { spec, section, ports } = service;
  const [first] = ports;
  if (first !== undefined && spec.network?.attachments?.every(({ isInternal }) => isInternal)) {
    section.diagnostics.advisory(
      first.position,
      `no port of \`${spec.name}\` is published, because all of its networks are \`internal\``,
      "remove `ports`, or add a network that is not internal, such as `default`",
    );
    return { ...service, spec: { ...spec, ports: [] }, ports: [] };
  }
  const named = ports.filter(({ port, hasWrittenAddress }) => hasWrittenAddress && !port.address);
  return {
    ...service,
    spec: withPublicPorts(
      spec,
      named.map(({ port }) => port),
    ),
  };
}
