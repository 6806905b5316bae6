import type { PortSpec } from "../service-spec.ts";

/** What {@link readAddress} makes of those that stand for all that a machine has. */
export const anyAddress = "";

const octet = "(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)";
const ipv4 = new RegExp(`^${octet}(?:\\.${octet}){3}$`);

/**
 * The address of a port in the one spelling by which it is compared; undefined where the text is
 * none. An empty one comes of a variable that is not set.
 */
export function readAddress(text: string): string | undefined {
  if (text === "" || text === "0.0.0.0") return anyAddress;
  if (ipv4.test(text)) return text;
  const bare = text.replace(/^\[(.*)\]$/, "$1");
  if (!/^[\da-f:.]+$/i.test(bare)) return undefined;
  if (ipv4.test(bare)) return readAddress(bare);
  const short = URL.parse(`http://[${bare}]`)?.hostname.slice(1, -1);
  const [, ...halves] = /^::ffff:(\w+):(\w+)$/.exec(short ?? "") ?? [];
  if (halves.length === 0) return short === "::" ? anyAddress : short;
  const numbers = halves.map((half) => Number.parseInt(half, 16));
  return readAddress(numbers.flatMap((half) => [half >> 8, half & 0xff]).join("."));
}

export function isLoopback(address: string | undefined): boolean {
  return address === "::1" || address?.startsWith("127.") === true;
}

/** `8080`, or `8080-8089`. */
export function portsText(first: number, count = 1): string {
  return count === 1 ? `${first}` : `${first}-${first + count - 1}`;
}

/** `:8080->80/tcp`, `127.0.0.1:8000-8009->80-89/udp` */
export function endpointText(port: PortSpec): string {
  const { address = anyAddress, published, target, count, protocol } = port;
  const outside = published === undefined ? "?" : portsText(published, count);
  return `${atAddress(address, outside)}->${portsText(target, count)}/${protocol}`;
}

/** `127.0.0.1:80`, `[::1]:80`; the ports alone where they are on all addresses. */
export function atAddress(address: string | undefined, ports: string | number): string {
  if (address === undefined) return `${ports}`;
  return address.includes(":") ? `[${address}]:${ports}` : `${address}:${ports}`;
}
