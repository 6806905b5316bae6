/**
 * Session affinity by cookie. Proxies share no state for it: every version must
 * derive the same values from the same ids, so the results of these functions must never change.
 */

import { hash32 } from "../../lib/text-hash.ts";

/** Returns the cookie value for a task. It is not secret, since choosing a replica is harmless. */
export function affinityToken(taskId: string): string {
  return hex(hash32(taskId)) + hex(hash32(taskId, 1));
}

/** A service's affinity cookie. Its name is per service, since services can share a host. */
export class StickyCookie {
  readonly #name: string;
  readonly #pattern: RegExp;

  constructor(service: string) {
    this.#name = `skein_${hex(hash32(service))}`;
    this.#pattern = new RegExp(`^cookie:(?:.*[; \\t])?${this.#name}=([0-9a-f]{16})\\b`, "im");
  }

  /** Extracts the token from a raw request, ignoring anything after the head. */
  findToken(request: string): string | undefined {
    return this.#pattern.exec(request.slice(0, request.indexOf("\r\n\r\n")))?.[1];
  }

  /** Formats the header. Cross-site WebSockets need `SameSite=None`, which requires TLS. */
  formatHeader(token: string, isTls: boolean): string {
    const sameSite = isTls ? "Secure; SameSite=None" : "SameSite=Lax";
    return `Set-Cookie: ${this.#name}=${token}; Path=/; HttpOnly; ${sameSite}\r\n`;
  }
}

function hex(hash: number): string {
  return hash.toString(16).padStart(8, "0");
}
