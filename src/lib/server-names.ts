// The host names in every node's certificate, for clients that require one. They never resolve.

export const anyNodeName = "node.skein.invalid";

/** The server name (SNI) that selects the certificate from one CA, while a node has several. */
export function serverNameOfCa(caFingerprint: string): string {
  return `${caFingerprint.slice(0, 32).toLowerCase()}.${anyNodeName}`;
}
