// Parses and formats the bind addresses of published ports.

/** The normalized wildcard address (`0.0.0.0` or `::`). */
export const anyAddress = "";

const byte = "(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)";
const ipv4 = new RegExp(`^${byte}(?:\\.${byte}){3}$`);

/**
 * Parses a bind address into its canonical form, or returns undefined if it is invalid. An empty
 * string, which comes from an unset variable, is the wildcard.
 */
export function parseBindAddress(text: string): string | undefined {
  if (text === "" || text === "0.0.0.0") return anyAddress;
  if (ipv4.test(text)) return text;
  const bare = text.replace(/^\[(.*)\]$/, "$1");
  if (!/^[\da-f:.]+$/i.test(bare)) return undefined;
  if (ipv4.test(bare)) return parseBindAddress(bare);
  const short = URL.parse(`http://[${bare}]`)?.hostname.slice(1, -1);
  const [, ...halves] = /^::ffff:(\w+):(\w+)$/.exec(short ?? "") ?? [];
  if (halves.length === 0) return short === "::" ? anyAddress : short;
  const numbers = halves.map((half) => Number.parseInt(half, 16));
  return parseBindAddress(numbers.flatMap((half) => [half >> 8, half & 0xff]).join("."));
}

export function isLoopback(address: string | undefined): boolean {
  return address === "::1" || address?.startsWith("127.") === true;
}

/** Formats `8080` or `8080-8089`. */
export function formatPortRange(first: number, count = 1): string {
  return count === 1 ? `${first}` : `${first}-${first + count - 1}`;
}

type PortMapping = {
  readonly address?: string | undefined;
  readonly published?: number | undefined;
  readonly target: number;
  readonly count?: number | undefined;
  readonly protocol: string;
};

/** Formats `:8080->80/tcp` or `127.0.0.1:8000-8009->80-89/udp`. */
export function formatPortMapping(port: PortMapping): string {
  const { address = anyAddress, published, target, count, protocol } = port;
  const outside = published === undefined ? "?" : formatPortRange(published, count);
  return `${formatBindAddress(address, outside)}->${formatPortRange(target, count)}/${protocol}`;
}

/** Formats `127.0.0.1:80` or `[::1]:80`, or only the ports if there is no address. */
export function formatBindAddress(address: string | undefined, ports: string | number): string {
  if (address === undefined) return `${ports}`;
  return address.includes(":") ? `[${address}]:${ports}` : `${address}:${ports}`;
}
