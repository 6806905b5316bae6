// Serves the dashboard's files, and signs browsers in and out.

import { hash, randomBytes } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import {
  keyHeader,
  keySubprotocol,
  type SignInMethod,
  sessionPath,
} from "../../../api/contract/index.ts";
import { type BrowserSession, SessionStore } from "../sessions.ts";
import { isDashboardPath, sendDashboardFile } from "./dashboard-files.ts";
import { sendJson, sendProblem } from "./responses.ts";

type BrowserAuthOptions = {
  readonly authMethod: SignInMethod;
  /** Returns why a credential is rejected, or undefined if it is valid. */
  readonly validate: (bearer: string | undefined) => string | undefined;
  readonly onSignIn?: () => void;
};

/**
 * A session needs two secrets, since either can leak. Browsers send the cookie to every port of the
 * host, including published container ports. The key is readable by the dashboard's script.
 */
export class BrowserAuth {
  readonly #options: BrowserAuthOptions;
  readonly #sessions = new SessionStore();

  constructor(options: BrowserAuthOptions) {
    this.#options = options;
  }

  /** Handles requests for dashboard files and the session. Returns false for any other. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<boolean> {
    const { method, url = "" } = request;
    const [path = ""] = url.split("?");
    const isReading = method === "GET" || method === "HEAD";
    if (isReading && isDashboardPath(path)) await sendDashboardFile(path, request, response);
    else if (path !== sessionPath) return false;
    else if (isReading) sendJson(response, this.#options.authMethod);
    else if (method === "POST") this.#signIn(request, response);
    else if (method === "DELETE") this.#signOut(request, response);
    else return false;
    return true;
  }

  /** Sets a signed-in browser's `Authorization` header to the credential that it signed in with. */
  addAuthorization(request: IncomingMessage): void {
    const session = this.authenticate(request);
    if (session !== undefined) request.headers.authorization = `Bearer ${session.bearer}`;
  }

  /** Finds the request's session, and arranges to close the connection when the session ends. */
  authenticate(request: IncomingMessage): BrowserSession | undefined {
    const digest = this.#sessionDigest(request);
    const session = digest === undefined ? undefined : this.#sessions.find(digest);
    // Browsers send Origin except on same-origin reads.
    const { origin = session?.origin } = request.headers;
    if (session === undefined || origin !== session.origin) return undefined;
    closeWithSession(session, request);
    return session;
  }

  #signIn(request: IncomingMessage, response: ServerResponse): void {
    const { authMethod, validate, onSignIn } = this.#options;
    const { origin = "", host, authorization = "" } = request.headers;
    const ownOrigin = `${authMethod.takes === "token" ? "https" : "http"}://${host}`;
    if (origin !== ownOrigin) {
      const detail = `Only the dashboard at ${ownOrigin} may sign in here, not "${origin}". A reverse proxy must forward the Host header.`;
      sendProblem(response, "forbidden", detail);
      return;
    }
    const bearer = /^Bearer (\S+)$/.exec(authorization)?.[1] ?? "";
    const refusal = validate(bearer);
    if (refusal !== undefined) {
      sendProblem(response, "unauthorized", refusal);
      return;
    }
    const [cookie, key] = [newSecret(), newSecret()];
    const isValid = (each: string) => authMethod.takes === "ticket" || validate(each) === undefined;
    this.#sessions.begin(hashSecrets(cookie, key), { bearer, origin }, isValid);
    response.setHeader("set-cookie", this.#cookie(request, cookie));
    sendJson(response, { key });
    onSignIn?.();
  }

  #signOut(request: IncomingMessage, response: ServerResponse): void {
    const digest = this.#sessionDigest(request);
    if (digest !== undefined) {
      response.setHeader("set-cookie", `${this.#cookie(request, "")}; Max-Age=0`);
      // Deferred, because ending the session may close this connection.
      response.once("close", () => this.#sessions.end(digest));
    }
    sendJson(response, {});
  }

  #sessionDigest(request: IncomingMessage): string | undefined {
    const key = readSessionKey(request);
    if (key === undefined) return undefined;
    const start = `${this.#cookieName(request)}=`;
    const cookie = request.headers.cookie?.split(/; */).find((each) => each.startsWith(start));
    return cookie === undefined ? undefined : hashSecrets(cookie.slice(start.length), key);
  }

  #cookie(request: IncomingMessage, value: string): string {
    // Some browsers reject Secure cookies over plain HTTP on loopback.
    const secure = this.#options.authMethod.takes === "token" ? "; Secure" : "";
    return `${this.#cookieName(request)}=${value}; Path=/; HttpOnly; SameSite=Strict${secure}`;
  }

  /** Includes the port, so that two servers on one host do not overwrite each other's cookie. */
  #cookieName({ headers }: IncomingMessage): string {
    const port = /:(\d+)$/.exec(headers.host ?? "")?.[1] ?? "443";
    return `${this.#options.authMethod.takes === "token" ? "__Host-" : ""}skein-${port}`;
  }
}

function readSessionKey({ headers }: IncomingMessage): string | undefined {
  const offered = headers["sec-websocket-protocol"]?.split(/, */);
  const key =
    offered?.find((each) => each.startsWith(keySubprotocol))?.slice(keySubprotocol.length) ??
    headers[keyHeader];
  return typeof key === "string" ? key : undefined;
}

function newSecret(): string {
  return randomBytes(32).toString("base64url");
}

function hashSecrets(cookie: string, key: string): string {
  return hash("sha256", `${cookie} ${key}`);
}

const socketSessions = new WeakMap<object, BrowserSession>();

function closeWithSession(session: BrowserSession, { socket }: IncomingMessage): void {
  if (socketSessions.get(socket) === session) return;
  socketSessions.set(socket, session);
  // The socket may have been reused for another session.
  const end = () => socketSessions.get(socket) === session && socket.destroy();
  session.signal.addEventListener("abort", end, { once: true });
  socket.once("close", () => session.signal.removeEventListener("abort", end));
}
