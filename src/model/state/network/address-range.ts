/** Set aside for tests of networks by RFC 2544: nothing on the internet has one of these. */
export const defaultAddressRange = "198.18.0.0/15";

/** The first addresses of a range are those of resolvers. */
export const reservedAddresses = 256;

const prefixLengths = { min: 8, max: 22 };

/** IPv4 addresses as numbers: `size` of them from `first` on. */
export type AddressRange = { readonly first: number; readonly size: number };

/** Not a number for what is no IPv4 address. */
export function addressNumber(address: string): number {
  const octets = /^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})$/.exec(address)?.slice(1);
  if (octets === undefined || octets.some((each) => +each > 255 || `${+each}` !== each)) {
    return Number.NaN;
  }
  return octets.reduce((sum, octet) => sum * 256 + Number(octet), 0);
}

export function addressText(address: number): string {
  return [24, 16, 8, 0].map((shift) => (address >>> shift) & 0xff).join(".");
}

/** Reads `ADDRESS/LENGTH`. */
export function rangeOf(text: string): AddressRange {
  const [, address = "", length] = /^([^/]+)\/([1-9]?\d)$/.exec(text) ?? [];
  return { first: addressNumber(address), size: 2 ** (32 - Number(length)) };
}

export function isInRange({ first, size }: AddressRange, address: string): boolean {
  const offset = addressNumber(address) - first;
  return offset >= 0 && offset < size;
}

/** Why services cannot get their addresses from it; undefined when they can. */
export function rangeProblem(text: string): string | undefined {
  const { first, size } = rangeOf(text);
  const { min, max } = prefixLengths;
  if (Number.isNaN(first) || !(size <= 2 ** (32 - min) && size >= 2 ** (32 - max))) {
    return `"${text}" is no range of addresses. Write an IPv4 address and a length from /${min} to /${max}, such as ${defaultAddressRange}`;
  }
  const octet = first >>> 24;
  if (octet === 0 || octet === 127 || octet >= 224) {
    return `containers cannot call addresses in "${text}". Choose a range that nothing else uses, such as ${defaultAddressRange}`;
  }
  if (first % size === 0) return undefined;
  return `"${text}" does not name the first address of its range. Write ${addressText(first - (first % size))}/${32 - Math.log2(size)}`;
}
