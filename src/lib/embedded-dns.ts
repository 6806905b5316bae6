/** Docker's DNS server on Compose networks. nginx and HAProxy configurations often hard-code it. */
export const embeddedDnsAddress = "127.0.0.11";

/** Whether a container's `/proc/net/udp` lists a socket at that address, in either byte order. */
export function hasEmbeddedDns(udpSockets: string): boolean {
  return /^ *\d+: (?:0B00007F|7F00000B):/m.test(udpSockets);
}
