import { glob, readFile } from "node:fs/promises";
import { join } from "node:path";
import { getCACertificates } from "node:tls";
import { loadOutboundTrust } from "../../../lib/io/outbound.ts";

/**
 * Adds the CAs that the engine trusts for a registry, so that a direct request works wherever a
 * pull does. Undefined if there are none.
 */
export async function listAuthorities({ host }: URL): Promise<string[] | undefined> {
  const cwd = join("/etc/docker/certs.d", host);
  const ofEngine = await Array.fromAsync(glob("*.crt", { cwd }), (name) =>
    readFile(join(cwd, name), "utf8"),
  );
  if (ofEngine.length === 0) return undefined;
  loadOutboundTrust();
  return [...getCACertificates("default"), ...ofEngine];
}
