// Adds networks, DNS aliases and network policy to compiled services.

import { didYouMean } from "../../../lib/nearest.ts";
import { networksOf } from "../../../model/spec/network/network-names.ts";
import type { NetworkSpec } from "../../../model/spec/network/network-spec.ts";
import { isLoopback } from "../../../model/spec/network/port-address.ts";
import { servicePattern } from "../../../model/spec/service-name.ts";
import type { Placed, Section } from "../../load/section.ts";
import { shortened } from "../../schema/tree.ts";
import { compileExternals } from "../compile-externals.ts";
import type { CompiledService } from "../compile-service.ts";
import type { PodGroup } from "../pods/pod-groups.ts";
import { compileLinks, waitingForLinks } from "./compile-links.ts";
import type { Membership } from "./compile-networks.ts";

type File = {
  readonly top: Section;
  readonly namespace: string;
  readonly groups: readonly PodGroup[];
  /** By Compose service name. Includes services of inactive profiles. */
  readonly sections: ReadonlyMap<string, Section>;
  readonly memberships: ReadonlyMap<string, Membership>;
};

/** `known` maps each service name in the manifest to its cluster service. */
type Context = File & { readonly known: ReadonlyMap<string, string> };

const serviceName = new RegExp(servicePattern);

export function connectServices(
  services: readonly CompiledService[],
  file: File,
): readonly CompiledService[] {
  const known = new Map(file.sections.keys().map((name) => [name, name]));
  for (const { name, members } of file.groups) {
    for (const each of [name, ...members]) known.set(each, name);
  }
  const membersOf = new Map(file.groups.map(({ name, members }) => [name, members]));
  const read = services.map((service) => {
    const { name } = service.spec;
    const members = membersOf.get(name) ?? [];
    return { service, ...readNetwork({ name, members }, { ...file, known }) };
  });
  const taken = read.flatMap(({ service, names }) =>
    names.map((name) => [name.toLowerCase(), service.spec.name] as const),
  );
  const externals = compileExternals(file.top, new Map(taken));
  const shared = Object.keys(externals).length > 0 ? { externals } : {};
  const connected = read.map(({ service, links, network: own }) => {
    const network = { ...own, ...shared };
    const spec = { ...service.spec, ...(Object.keys(network).length > 0 && { network }) };
    return { ...service, spec, links };
  });
  noticeLetterCase(connected);
  noticeAllowedInVain(connected);
  for (const service of connected) noticeOpenings(service);
  return waitingForLinks(connected);
}

function readNetwork({ name, members }: PodGroup, context: Context) {
  const sections = members.flatMap((each) => context.sections.get(each) ?? []);
  const attachments = [...(context.memberships.get(members[0] ?? name)?.attachments ?? [])];
  const containerNames = sections.flatMap((each) => each.text("container_name") ?? []);
  const aliases = [...new Set(containerNames)].filter((each) => each !== name).sort();
  const links = sections.flatMap((each) => compileLinks(each, context.known));
  const renamed = links.flatMap(({ alias, target }) => (alias ? [[alias, target] as const] : []));
  const allow = compileAllow(sections, context);
  const network: NetworkSpec = {
    ...(attachments.length > 0 && { attachments }),
    ...(aliases.length > 0 && { aliases }),
    ...(renamed.length > 0 && { links: Object.fromEntries(renamed) }),
    ...(allow && { allow }),
  };
  const names = [name, ...members, ...aliases, ...attachments.flatMap((on) => on.aliases ?? [])];
  return { network, links, names };
}

/** An empty list denies all callers. */
function compileAllow(containers: readonly Section[], context: Context): string[] | undefined {
  const [section, ...others] = containers.flatMap((each) => each.child("x-network") ?? []);
  for (const { position, diagnostics } of others) {
    const what =
      "`x-network` applies to the whole pod, and another of its containers already sets it";
    diagnostics.problem(position, what, "keep one of them");
  }
  if (!section?.has("allow")) return undefined;
  return [...new Set(section.texts("allow").map((item) => callerOf(item, context)))].sort();
}

function callerOf({ text, position }: Placed, { known, namespace, top }: Context): string {
  const [, space, name = text] = /^([a-z\d][a-z\d_-]{0,62})\/(.*)$/.exec(text) ?? [];
  if (!serviceName.test(name)) {
    const what = `\`${shortened(text)}\` is not a valid service name`;
    top.diagnostics.problem(position, what, "write `NAME` or `NAMESPACE/NAME`");
  } else if (space === undefined && !known.has(name)) {
    const hint = () =>
      didYouMean(name, known.keys()) ?? "write `NAMESPACE/NAME` for a service in another project";
    top.diagnostics.problem(position, `there is no service \`${name}\``, hint);
  }
  return (space ?? namespace) === namespace ? (known.get(name) ?? name) : text;
}

function noticeLetterCase(services: readonly CompiledService[]): void {
  const alike = Map.groupBy(services, ({ spec }) => spec.name.toLowerCase());
  for (const [first, second] of alike.values()) {
    second?.section.diagnostics.notice(
      second.position,
      `\`${first?.spec.name}\` and \`${second.spec.name}\` have the same DNS name, which is case-insensitive: a connection may reach either`,
      "rename one of them",
    );
  }
}

function noticeAllowedInVain(services: readonly CompiledService[]): void {
  const networks = new Map(services.map(({ spec }) => [spec.name, networksOf(spec)]));
  for (const { spec, section } of services) {
    const own = networksOf(spec);
    const apart = spec.network?.allow?.find((name) => networks.get(name)?.isDisjointFrom(own));
    if (apart === undefined) continue;
    const what = `\`${apart}\` is allowed to connect to \`${spec.name}\`, but shares no network with it`;
    section.diagnostics.notice(
      section.positionOf("x-network"),
      what,
      "put both on the same network",
    );
  }
}

/** Warns if a service that appears isolated is reachable from outside. */
function noticeOpenings({ spec, section, ports }: CompiledService): void {
  const { diagnostics } = section;
  const { allow, attachments } = spec.network ?? {};
  if (allow !== undefined && spec.template.networkMode === "host") {
    const what = `\`${spec.name}\` listens on its host's addresses, which \`x-network.allow\` does not protect`;
    diagnostics.notice(section.positionOf("x-network"), what, "use the host's firewall");
  }
  const port = ports.find((each) => !isLoopback(each.port.address));
  const isInternal = attachments?.every((on) => on.isInternal) ?? false;
  if (port === undefined || (allow === undefined && !isInternal)) return;
  diagnostics.notice(
    port.position,
    `a published port of \`${spec.name}\` is open to everyone, despite \`${allow ? "x-network.allow" : "internal"}\``,
    "other services need no `ports` to reach it",
  );
}
