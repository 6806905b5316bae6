import { hash, randomBytes } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Door, keyHeader, keySubprotocol, sessionPath } from "../../../api/contract/index.ts";
import { type Session, Sessions } from "../sessions.ts";
import { sendJson, sendProblem } from "./answers.ts";
import { isPagePath, sendPageFile } from "./page-files.ts";

type DoorOptions = {
  readonly door: Door;
  /** Why one cannot sign in with this; undefined when one can. */
  readonly refusalOf: (bearer: string | undefined) => string | undefined;
  /** Somebody has. */
  readonly onSignIn?: () => void;
};

/**
 * Hands out the page, and signs browsers in and out. A session takes two secrets. The cookie is
 * sent to every port of the host, also to a container that is published there; the key is kept by
 * the page, where a fault in it could give it away. Neither opens anything alone.
 */
export class BrowserDoor {
  readonly #options: DoorOptions;
  readonly #sessions = new Sessions();

  constructor(options: DoorOptions) {
    this.#options = options;
  }

  /** Whether the request was for the page or its session, and is answered. */
  async answer(request: IncomingMessage, response: ServerResponse): Promise<boolean> {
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

  /** Gives a request of a signed-in browser the `Authorization` with which that signed in. */
  vouch(request: IncomingMessage): void {
    const session = this.sessionOf(request);
    if (session !== undefined) request.headers.authorization = `Bearer ${session.bearer}`;
  }

  /** Its connection ends with the session. */
  sessionOf(request: IncomingMessage): Session | undefined {
    const digest = this.#digestOf(request);
    const session = digest === undefined ? undefined : this.#sessions.find(digest);
    // Browsers say it but for a page's reading from its own server.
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
      const detail = `Only the page at ${own} may sign in here, not "${origin}". A proxy in between has to pass on the Host header.`;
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
      // Not before: this connection may be one of those that end with it.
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
    // Not every browser keeps a secure cookie of plain HTTP on loopback.
    const secure = this.#options.door.takes === "token" ? "; Secure" : "";
    return `${this.#cookieName(request)}=${value}; Path=/; HttpOnly; SameSite=Strict${secure}`;
  }

  /** With the port, or two doors on one host would take each other's. */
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
  // It may have gone on to carry the requests of another.
  const end = () => tied.get(socket) === session && socket.destroy();
  session.signal.addEventListener("abort", end, { once: true });
  socket.once("close", () => session.signal.removeEventListener("abort", end));
}
