// The addresses and host names that a node's TLS certificate is valid for.

import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { z } from "zod";

const maxHosts = 32;

export const hostsSchema = z.array(z.string().max(253)).max(maxHosts);

/** Leaves out what a certificate cannot or must not name, such as zones and wildcards. */
export function selectCertifiableHosts(hosts: readonly string[]): string[] {
  const isCertifiable = (host: string) =>
    isIP(host) === 0 ? /^[a-z\d][a-z\d.-]{0,252}$/i.test(host) : !host.includes("%");
  return [...new Set(hosts)].filter(isCertifiable).slice(0, maxHosts);
}

/** Whether a new certificate would name the host, and this one does not. */
export function lacksHost(certificatePem: string, host: string): boolean {
  if (selectCertifiableHosts([host]).length === 0) return false;
  const certificate = new X509Certificate(certificatePem);
  const match = isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host);
  return match === undefined;
}
