/**
 * What ties a client to a replica. Proxies share nothing for it: all of them, of any version, have
 * to compute the same from the same ids, so these functions must never change their results.
 */

/** FNV-1a, whose weak last bits are stirred as in MurmurHash3. */
export function hashOf(text: string, seed = 0x811c9dc5): number {
  let hash = seed;
  for (let i = 0; i < text.length; i += 1) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** Rendezvous hashing: a replica that comes or goes moves no clients between the others. */
export function closestTo<E extends { readonly taskId: string }>(
  client: number,
  replicas: readonly E[],
  isUsable: (replica: E) => boolean,
): E | undefined {
  let best: E | undefined;
  let bestScore = -1;
  for (const replica of replicas) {
    const score = hashOf(replica.taskId, client);
    if (score <= bestScore || !isUsable(replica)) continue;
    best = replica;
    bestScore = score;
  }
  return best;
}

/** Stands for a task in a cookie. It is no secret: to choose one's replica gains nothing. */
export function tokenOf(taskId: string): string {
  return hex(hashOf(taskId)) + hex(hashOf(taskId, 1));
}

/** The cookie of one service: several may lie behind one host name. */
export class StickyCookie {
  readonly #name: string;
  readonly #pattern: RegExp;

  constructor(service: string) {
    this.#name = `skein_${hex(hashOf(service))}`;
    this.#pattern = new RegExp(`^cookie:(?:.*[; \\t])?${this.#name}=([0-9a-f]{16})\\b`, "im");
  }

  /** From the text of a request, which may go on behind its head. */
  tokenIn(request: string): string | undefined {
    return this.#pattern.exec(request.slice(0, request.indexOf("\r\n\r\n")))?.[1];
  }

  /** Pages of other sites may send it, as their sockets need; browsers allow that over TLS only. */
  field(token: string, isTls: boolean): string {
    const reach = isTls ? "Secure; SameSite=None" : "SameSite=Lax";
    return `Set-Cookie: ${this.#name}=${token}; Path=/; HttpOnly; ${reach}\r\n`;
  }
}

function hex(hash: number): string {
  return hash.toString(16).padStart(8, "0");
}
