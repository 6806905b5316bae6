// Serves the dashboard's files, and signs browsers in and out.

import { hash, randomBytes } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import {
  keyHeader,
  keySubprotocol,
  type SignInMethod,
  sessionPath,
} from "../../../api/contract/index.ts";
import { type Session, Sessions } from "../sessions.ts";
import { sendJson, sendProblem } from "./answers.ts";
import { isPagePath, sendPageFile } from "./page-files.ts";

type DoorOptions = {
  readonly door: SignInMethod;
  /** Returns why a credential is rejected, or undefined if it is valid. */
  readonly refusalOf: (bearer: string | undefined) => string | undefined;
  readonly onSignIn?: () => void;
};

/**
 * A session needs two secrets, since either can leak. Browsers send the cookie to every port of the
 * host, including published container ports. The key is readable by the dashboard's script.
 */
export class BrowserDoor {
  readonly #options: DoorOptions;
  readonly #sessions = new Sessions();

  constructor(options: DoorOptions) {
    this.#options = options;
  }

  /** Handles requests for dashboard files and the session. Returns false for any other. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<boolean> {
    const { method, url = "" } = request;
    const [path = ""] = url.split("?");
    const isReading = method === "GET" || method === "HEAD";
    if (isReading && isPagePath(path)) await sendPageFile(path, request, response);
    else if (path !== sessionPath) return false;
    else if (isReading) sendJson(response, this.#options.door);
    else if (method === "POST") this.#signIn(request, response);
    else if (method === "DELETE") this.#signOut(request, response);
    else return false;
    return true;
  }

  /** Sets a signed-in browser's `Authorization` header to the credential that it signed in with. */
  addAuthorization(request: IncomingMessage): void {
    const session = this.sessionOf(request);
    if (session !== undefined) request.headers.authorization = `Bearer ${session.bearer}`;
  }

  /** Finds the request's session, and arranges to close the connection when the session ends. */
  sessionOf(request: IncomingMessage): Session | undefined {
    const digest = this.#digestOf(request);
    const session = digest === undefined ? undefined : this.#sessions.find(digest);
    // Browsers send Origin except on same-origin reads.
    const { origin = session?.origin } = request.headers;
    if (session === undefined || origin !== session.origin) return undefined;
    endWith(session, request);
    return session;
  }

  #signIn(request: IncomingMessage, response: ServerResponse): void {
    const { door, refusalOf, onSignIn } = this.#options;
    const { origin = "", host, authorization = "" } = request.headers;
    const own = `${door.takes === "token" ? "https" : "http"}://${host}`;
    if (origin !== own) {
      const detail = `Only the dashboard at ${own} may sign in here, not "${origin}". A reverse proxy must forward the Host header.`;
      sendProblem(response, "forbidden", detail);
      return;
    }
    const bearer = /^Bearer (\S+)$/.exec(authorization)?.[1] ?? "";
    const refusal = refusalOf(bearer);
    if (refusal !== undefined) {
      sendProblem(response, "unauthorized", refusal);
      return;
    }
    const [cookie, key] = [newSecret(), newSecret()];
    const isGood = (each: string) => door.takes === "ticket" || refusalOf(each) === undefined;
    this.#sessions.begin(digestOf(cookie, key), { bearer, origin }, isGood);
    response.setHeader("set-cookie", this.#cookie(request, cookie));
    sendJson(response, { key });
    onSignIn?.();
  }

  #signOut(request: IncomingMessage, response: ServerResponse): void {
    const digest = this.#digestOf(request);
    if (digest !== undefined) {
      response.setHeader("set-cookie", `${this.#cookie(request, "")}; Max-Age=0`);
      // Deferred, because ending the session may close this connection.
      response.once("close", () => this.#sessions.end(digest));
    }
    sendJson(response, {});
  }

  #digestOf(request: IncomingMessage): string | undefined {
    const key = keyOf(request);
    if (key === undefined) return undefined;
    const start = `${this.#cookieName(request)}=`;
    const cookie = request.headers.cookie?.split(/; */).find((each) => each.startsWith(start));
    return cookie === undefined ? undefined : digestOf(cookie.slice(start.length), key);
  }

  #cookie(request: IncomingMessage, value: string): string {
    // Some browsers reject Secure cookies over plain HTTP on loopback.
    const secure = this.#options.door.takes === "token" ? "; Secure" : "";
    return `${this.#cookieName(request)}=${value}; Path=/; HttpOnly; SameSite=Strict${secure}`;
  }

  /** Includes the port, so that two servers on one host do not overwrite each other's cookie. */
  #cookieName({ headers }: IncomingMessage): string {
    const port = /:(\d+)$/.exec(headers.host ?? "")?.[1] ?? "443";
    return `${this.#options.door.takes === "token" ? "__Host-" : ""}skein-${port}`;
  }
}

function keyOf({ headers }: IncomingMessage): string | undefined {
  const offered = headers["sec-websocket-protocol"]?.split(/, */);
  const key =
    offered?.find((each) => each.startsWith(keySubprotocol))?.slice(keySubprotocol.length) ??
    headers[keyHeader];
  return typeof key === "string" ? key : undefined;
}

function newSecret(): string {
  return randomBytes(32).toString("base64url");
}

function digestOf(cookie: string, key: string): string {
  return hash("sha256", `${cookie} ${key}`);
}

const tied = new WeakMap<object, Session>();

function endWith(session: Session, { socket }: IncomingMessage): void {
  if (tied.get(socket) === session) return;
  tied.set(socket, session);
  // The socket may have been reused for another session.
  const end = () => tied.get(socket) === session && socket.destroy();
  session.signal.addEventListener("abort", end, { once: true });
  socket.once("close", () => session.signal.removeEventListener("abort", end));
}
