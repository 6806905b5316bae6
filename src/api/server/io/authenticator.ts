import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { type ActorOrigin, formatAuthor, type Grant } from "../../../model/state/index.ts";
import { roleHeader, tokenWarningPrefix } from "../../contract/http.ts";
import { ApiError } from "../../contract/problem.ts";
import type { ClusterFacts } from "../../views/service-views.ts";
import { type ApiAccess, type TokenUse, tokenError } from "../access.ts";
import type { DiscoverOwners, Guard } from "../rbac/guard.ts";

/** Authenticates the requests of one API server, and creates their RBAC guards. */
export class Authenticator {
  readonly #access: ApiAccess | undefined;
  readonly #facts: (() => ClusterFacts) | undefined;
  readonly #discoverOwners: DiscoverOwners | undefined;
  readonly #addresses = new WeakMap<Socket, string>();

  /** Without `access`, no token is required and every caller is an admin. */
  constructor(options: {
    readonly access?: ApiAccess;
    readonly facts?: () => ClusterFacts;
    readonly discoverOwners?: DiscoverOwners;
  }) {
    this.#discoverOwners = options.discoverOwners;
    this.#access = options.access;
    this.#facts = options.facts;
  }

  /** Records the client address that the proxy reported for a connection. */
  setClientAddress(socket: Socket, from: string | undefined): void {
    if (from !== undefined) this.#addresses.set(socket, from);
  }

  authenticate({ headers }: IncomingMessage, use?: TokenUse): ApiError | undefined {
    const refusal = this.#access?.checkToken(
      /^Bearer (\S+)$/.exec(headers.authorization ?? "")?.[1],
      use,
    );
    return refusal && tokenError(refusal);
  }

  /** Call this only for an authenticated request. */
  tokenIdOf({ headers }: IncomingMessage): string | undefined {
    if (this.#access === undefined) return undefined;
    return /^Bearer ([^.\s]{1,64})\./.exec(headers.authorization ?? "")?.[1];
  }

  /** Call this only for an authenticated request. */
  addTokenWarning(request: IncomingMessage, response: ServerResponse): void {
    const warning = this.#access?.findWarning?.(this.tokenIdOf(request) ?? "");
    if (warning !== undefined) response.setHeader("warning", `${tokenWarningPrefix}"${warning}"`);
  }

  identifyCaller(request: IncomingMessage): ActorOrigin {
    const from = this.#addresses.get(request.socket);
    return { author: formatAuthor(this.tokenIdOf(request)), ...(from !== undefined && { from }) };
  }

  /**
   * Returns undefined for an admin, so a daemon with only admin clients never loads the RBAC code.
   */
  async createGuard(request: IncomingMessage): Promise<Guard | undefined> {
    const grant = this.resolveGrant(request);
    if (grant.role === "admin") return undefined;
    if (this.#facts === undefined)
      throw new ApiError("forbidden", "This request requires the admin role. Use an admin token.");
    const { Guard } = await import("../rbac/guard.ts");
    return new Guard(grant, this.#facts, this.#discoverOwners);
  }

  /** Call this only for an authenticated request. */
  resolveGrant(request: IncomingMessage): Grant {
    const grant: Grant | undefined =
      this.#access === undefined
        ? { role: "admin" }
        : this.#access.findGrant(this.tokenIdOf(request) ?? "");
    if (grant === undefined)
      throw new ApiError("unauthorized", "The token was revoked. Ask an admin for a new one.");
    return request.headers[roleHeader] === "viewer" ? { ...grant, role: "viewer" } : grant;
  }
}
