// Compiles `ports` and `expose`.

import { firstEphemeralPort } from "../../../model/spec/limits.ts";
import { anyAddress, parseBindAddress } from "../../../model/spec/network/port-address.ts";
import { formatPortSpec } from "../../../model/spec/network/port-claims.ts";
import { readPort, readPortRange } from "../../../model/spec/scalars.ts";
import type { PortSpec, Position } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { type PositionedText, Section } from "../../load/section.ts";
import { h2cProtocols } from "../../schema/ingress-keys.ts";
import { appProtocols, portModes, protocols, proxyProtocols } from "../../schema/service-keys.ts";
import { excerpt } from "../../schema/tree.ts";

/** Limits individual ports, each of which appears in the template, task reports and routes. */
export const maxPorts = 1_000;
/** Limits the ports in ranges, each of which needs a socket on every node. */
export const maxRangePorts = 20_000;
/** The range for an ingress port without a published number, as in Swarm. */
const defaultPublishedRange = { first: 30_000, last: 32_767 };

export type PositionedPort = {
  readonly port: PortSpec;
  readonly position: Position;
  /** Tells `0.0.0.0:80:80` from `80:80`, which have the same spec. */
  readonly hasWrittenAddress: boolean;
};

type Range = { readonly first: number; readonly last: number };

/** Compiles a service's `ports`. Expands ranges, shortest first, up to `maxPorts`. */
export function compilePorts(
  service: Section,
  diagnostics: Diagnostics,
): readonly PositionedPort[] {
  const written = readPorts(service, diagnostics);
  const unexpanded = findUnexpandedRanges(written.map(({ port }) => port));
  const position = service.positionOf("ports");
  const hint = "use `network_mode: host`, which gives it all ports of its host";
  if (unexpanded.values().some(({ mode, count }) => mode === "host" || count === undefined)) {
    const message = `\`ports\` has more than ${maxPorts} ports`;
    const remedy = `more are allowed in ranges such as \`10000-20000:10000-20000\`; or ${hint}`;
    diagnostics.problem(position, message, remedy);
    return [];
  }
  const total = unexpanded.values().reduce((sum, { count = 1 }) => sum + count, 0);
  if (total > maxRangePorts) {
    const message = `the ranges in \`ports\` contain ${total} ports; at most ${maxRangePorts} are allowed`;
    diagnostics.problem(position, message, hint);
    return [];
  }
  // If two files define the same port, the later definition wins.
  const ports = new Map<string, PositionedPort>();
  for (const each of written) {
    const parts = unexpanded.has(portKey(each.port)) ? [each.port] : expandRange(each.port);
    for (const port of parts) ports.set(portKey(port), { ...each, port });
  }
  return [...ports.values()].sort(
    ({ port: left }, { port: right }) =>
      left.target - right.target ||
      (left.published ?? 0) - (right.published ?? 0) ||
      (formatPortSpec(left) < formatPortSpec(right) ? -1 : 1),
  );
}

function readPorts(service: Section, diagnostics: Diagnostics): readonly PositionedPort[] {
  const withPosition = (ports: readonly PortSpec[], item: PositionedText | Section) =>
    ports.map((port) => ({ port, position: item.position, hasWrittenAddress: hasAddress(item) }));
  const standard = service
    .items("ports")
    .flatMap((item) =>
      withPosition(
        item instanceof Section
          ? withAffinity(parseLongPort(item, diagnostics), item, diagnostics)
          : parseShortPort(item, diagnostics),
        item,
      ),
    );
  const onHost = service.items("x-ports").flatMap((item) => {
    if (item instanceof Section || !item.text.endsWith("@host")) return [];
    const plain = { ...item, text: item.text.slice(0, -"@host".length) };
    return withPosition(parseShortPort(plain, diagnostics, "host"), item);
  });
  return [...standard, ...onHost];
}

function hasAddress(item: PositionedText | Section): boolean {
  return item instanceof Section ? Boolean(item.text("host_ip")) : leadingAddress.test(item.text);
}

function portKey(port: PortSpec): string {
  return `${formatPortSpec(port)} ${port.mode}`;
}

/**
 * Finds the ranges that are too large to expand, by key. Host ports are expanded first, because the
 * engine needs them individually.
 */
function findUnexpandedRanges(ports: readonly PortSpec[]): ReadonlyMap<string, PortSpec> {
  const priority = ({ mode, count = 1 }: PortSpec) => (mode === "host" ? 0 : count);
  const unexpanded = new Map<string, PortSpec>();
  const parts = new Set<string>();
  for (const port of ports.toSorted((a, b) => priority(a) - priority(b))) {
    const mayFit = unexpanded.size === 0 && (port.count ?? 1) <= maxPorts;
    if (mayFit) for (const part of expandRange(port)) parts.add(portKey(part));
    if (!mayFit || parts.size > maxPorts) unexpanded.set(portKey(port), port);
  }
  return unexpanded;
}

function expandRange({ count = 1, ...port }: PortSpec): readonly PortSpec[] {
  return Array.from({ length: count }, (_, index) => ({
    ...port,
    target: port.target + index,
    ...(port.published !== undefined && { published: port.published + index }),
  }));
}

const addressHint = "write one such as `127.0.0.1` or `[::1]`, or omit it for all addresses";

/**
 * Matches the address in `ADDRESS:[PUBLISHED:]TARGET`. IPv6 needs no brackets if both ports follow.
 */
const leadingAddress =
  /^(?:\[([\da-f:.]+)\]|(\d{1,3}(?:\.\d{1,3}){3})|([\da-f:]*::[\da-f:]*)(?=:[^:]*:[^:]*$)):/i;

/** `[ADDRESS:][PUBLISHED:]TARGET[/PROTOCOL]`. */
function parseShortPort(
  item: PositionedText,
  diagnostics: Diagnostics,
  givenMode?: PortSpec["mode"],
): readonly PortSpec[] {
  const { text, position } = item;
  const [addresses = "", protocolWord = "tcp", ...rest] = text.split("/");
  const protocol = protocols.find((word) => word === protocolWord.toLowerCase());
  if (protocol === undefined || rest.length > 0) {
    const message = `\`${excerpt(text)}\` has no valid protocol`;
    diagnostics.problem(position, message, "write `tcp` or `udp` after the `/`");
    return [];
  }
  const [prefix = "", ...found] = leadingAddress.exec(addresses) ?? [];
  const address = parseBindAddress(found.find((text) => text !== undefined) ?? "");
  if (address === undefined || /^[a-z[].*:.*:/i.test(addresses.slice(prefix.length))) {
    diagnostics.problem(
      position,
      `\`${excerpt(text)}\` does not start with a valid IP address`,
      addressHint,
    );
    return [];
  }
  // An interpolated address may be empty, which means all addresses.
  const numbers = addresses.slice(prefix.length).replace(/^:(?=[^:]+:)/, "");
  const target = numbers.slice(numbers.lastIndexOf(":") + 1);
  const before = numbers.slice(0, Math.max(0, numbers.length - target.length - 1));
  const targets = readPortRange(target);
  const published = before === "" || before === "0" ? undefined : readPortRange(before);
  if (targets === undefined || (published === undefined && before !== "" && before !== "0")) {
    diagnostics.problem(
      position,
      `\`${excerpt(text)}\` is not a valid port`,
      "write `PUBLISHED:TARGET` or `TARGET`, with numbers from 1 to 65535",
    );
    return [];
  }
  const mode = givenMode ?? (published === undefined ? "host" : "ingress");
  return pairRanges(
    { targets, published, address, protocol, mode, appProtocol: "auto" },
    item,
    diagnostics,
  );
}

function parseLongPort(item: Section, diagnostics: Diagnostics): readonly PortSpec[] {
  const target = item.integer("target");
  const publishedText = item.text("published");
  const protocol = item.choice("protocol", protocols) ?? "tcp";
  const declaredProtocol = item.text("app_protocol")?.toLowerCase() ?? "auto";
  const appProtocol = appProtocols.find((word) => word === declaredProtocol) ?? "tcp";
  const givenMode = item.choice("mode", portModes);
  if (!item.has("target")) {
    diagnostics.problem(item.position, "the port has no `target`", "name the container's port");
  }
  const address = parseBindAddress(item.text("host_ip") ?? "");
  if (address === undefined) item.reject("host_ip", "an IP address", addressHint);
  if (target === undefined || address === undefined) return [];
  const isDynamic = publishedText === undefined || publishedText === "0";
  const published = isDynamic ? undefined : readPortRange(publishedText);
  if (!isDynamic && published === undefined) {
    item.reject("published", "a port from 1 to 65535, or 0 for a free one");
    return [];
  }
  if (item.has("published") && publishedText === undefined) return [];
  const mode = givenMode ?? (isDynamic ? "host" : "ingress");
  const header = compileProxyProtocol(item, { protocol, mode, appProtocol });
  const targets = { first: target, last: target };
  const requested = published ?? (mode === "ingress" ? defaultPublishedRange : undefined);
  const isH2c =
    mode === "ingress" &&
    protocol === "tcp" &&
    h2cProtocols.some((word) => word === declaredProtocol);
  return pairRanges(
    {
      targets,
      published: requested,
      address,
      protocol,
      mode,
      appProtocol,
      ...header,
      ...(isH2c && { isH2c }),
    },
    item,
    diagnostics,
  );
}

function withAffinity(
  ports: readonly PortSpec[],
  item: Section,
  diagnostics: Diagnostics,
): readonly PortSpec[] {
  if (item.boolean("x-sticky") !== true) return ports;
  if (ports.some(({ mode, protocol }) => mode !== "ingress" || protocol !== "tcp")) {
    const message = "`x-sticky` is for TCP ports in mode `ingress`";
    diagnostics.problem(item.positionOf("x-sticky"), message, "remove it, or publish such a port");
  }
  return ports.map((port) => ({ ...port, isSticky: true }));
}

function compileProxyProtocol(
  item: Section,
  { protocol, mode, appProtocol }: Pick<PortSpec, "protocol" | "mode" | "appProtocol">,
): Pick<PortSpec, "proxyProtocol"> {
  const proxyProtocol = item.choice("x-proxy-protocol", proxyProtocols);
  if (proxyProtocol === undefined) return {};
  if (protocol !== "tcp" || mode !== "ingress" || !["auto", "tcp"].includes(appProtocol)) {
    item.diagnostics.problem(
      item.positionOf("x-proxy-protocol"),
      "`x-proxy-protocol` needs a plain TCP port in mode `ingress`",
      "remove it: mode `host` preserves the client's address, and HTTP passes it in `X-Forwarded-For`",
    );
  }
  return { proxyProtocol };
}

function pairRanges(
  ports: Pick<PortSpec, "protocol" | "mode" | "appProtocol" | "isH2c"> & {
    readonly address: string;
    readonly targets: Range;
    readonly published: Range | undefined;
  },
  at: { readonly position: Position },
  diagnostics: Diagnostics,
): readonly PortSpec[] {
  const { targets, published, address, ...kind } = ports;
  const rest = { ...(address !== anyAddress && { address }), ...kind };
  const count = targets.last - targets.first + 1;
  if (published === undefined || published.last - published.first + 1 === count) {
    const fixed = published && { published: published.first };
    return [{ target: targets.first, ...fixed, ...(count > 1 && { count }), ...rest }];
  }
  if (count === 1) return [{ target: targets.first, among: published, ...rest }];
  diagnostics.problem(
    at.position,
    `the published range ${published.first}-${published.last} differs in length from the container's range`,
    "make both ranges equally long",
  );
  return [];
}

/** The ports of `expose`. */
export function compileExpose(service: Section, diagnostics: Diagnostics): readonly number[] {
  return service.texts("expose").flatMap(({ text, position }) => {
    // `8080:80`, left over from `ports`, publishes nothing under Compose either.
    const range = readPortRange(text.replace(/^\d+:|\/(?:tcp|udp)$/g, ""));
    if (range === undefined) {
      const hint = "write a port such as `8080`, or a range such as `8080-8090`";
      diagnostics.problem(position, `\`${excerpt(text)}\` is not a valid port`, hint);
      return [];
    }
    if (range.last - range.first >= maxPorts) {
      const message = `\`${text}\` has more than ${maxPorts} ports`;
      if (text.endsWith("/udp") && range.last >= firstEphemeralPort)
        diagnostics.problem(
          position,
          `${message}, so other services could not reach those from ${firstEphemeralPort} up`,
          "shorten the range, or publish it in `ports`",
        );
      else
        diagnostics.notice(
          position,
          `${message} and is ignored`,
          "other services can still reach the ports that it listens on, so you can remove it",
        );
      return [];
    }
    const length = range.last - range.first + 1;
    return Array.from({ length }, (_, index) => range.first + index);
  });
}

/** Splits off the port after the last colon: `:8080`, `host:8080`. */
export function splitPort(text: string): { readonly before: string; readonly port?: number } {
  const colon = text.lastIndexOf(":");
  const port = colon < 0 ? undefined : readPort(text.slice(colon + 1));
  return port === undefined ? { before: text } : { before: text.slice(0, colon), port };
}
