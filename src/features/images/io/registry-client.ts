// Reads documents and blobs from an OCI registry or a plain HTTP server, and logs in when asked to.

import type { IncomingMessage } from "node:http";
import { finished } from "node:stream/promises";
import { z } from "zod";
import type { Abortable } from "../../../lib/index.ts";
import { readBounded, TooLongError } from "../../../lib/io/bounded-stream.ts";
import { openHttpResponse } from "../../../lib/io/http-request.ts";
import { dockerHubApi, type RegistryLogin } from "../../../model/spec/images/registry-login.ts";
import { listAuthorities } from "./registry-authorities.ts";

export type RegistryClientOptions = Abortable & {
  /** Is called before every request, also for a redirect or a token. Throws to forbid it. */
  readonly checkUrl: (url: URL) => void;
  /** The `HOST[:PORT]` whose certificate is not verified. */
  readonly insecureHost?: string | undefined;
  readonly openLogins: (registry: string, options: Abortable) => Promise<readonly RegistryLogin[]>;
};

type Problem =
  | { readonly kind: "connection" | "redirects" | "malformed" | "denied" | "missing" }
  | { readonly kind: "status"; readonly status: number }
  | { readonly kind: "too_large"; readonly maxBytes: number };

/** The message quotes no response and no query, which may be signed. */
export class RegistryRequestError extends Error {
  readonly url: URL;
  readonly problem: Problem;

  constructor(url: URL, problem: Problem, cause?: unknown) {
    super(`the request to ${url.host} failed (${Object.values(problem).join(" ")})`, { cause });
    this.url = url;
    this.problem = problem;
  }
}

type Request = {
  readonly method?: "HEAD";
  readonly accept?: string;
  readonly authorization?: string | undefined;
  /** Makes the request a POST, which follows no redirect. */
  readonly form?: URLSearchParams;
};

type Reply = { readonly url: URL; readonly status: number; readonly response: IncomingMessage };

export const maxRedirects = 5;
export const digestPattern = /^sha256:[a-f0-9]{64}$/;
const maxDocumentBytes = 2 ** 20;
const redirects = [301, 302, 303, 307, 308];
/** Some servers hide a private repository behind 404. */
const refusals = [401, 403, 404];
const tokenSchema = z.object({ token: z.string().optional(), access_token: z.string().optional() });

/** Its methods throw {@link RegistryRequestError}, or what `checkUrl` throws. */
export class RegistryClient {
  readonly #options: RegistryClientOptions;
  /** The header that each origin last accepted. */
  readonly #authorizations = new Map<string, string>();

  constructor(options: RegistryClientOptions) {
    this.#options = options;
  }

  async read(url: URL, maxBytes: number, accept = "*/*"): Promise<Buffer> {
    return await readBody(await this.#open(url, { accept }), maxBytes);
  }

  /** Asks for a manifest's digest with a HEAD request, which Docker Hub does not count as a pull. */
  async readDigest(url: URL, accept: string): Promise<string> {
    const reply = await this.#open(url, { accept, method: "HEAD" });
    await readBody(reply, maxDocumentBytes);
    const digest = reply.response.headers["docker-content-digest"];
    if (typeof digest === "string" && digestPattern.test(digest)) return digest;
    throw new RegistryRequestError(url, { kind: "malformed" });
  }

  /**
   * Downloads the whole body and discards it. A HEAD request would not be redirected to the CDN,
   * and the first bytes would not show a download that stalls later.
   */
  async isServed(url: URL, onProgress: () => void): Promise<boolean> {
    const { status, response } = await this.#open(url, { accept: "*/*" });
    if (status !== 200) return false;
    response.on("data", onProgress);
    return await finished(response).then(
      () => true,
      () => false,
    );
  }

  async readJson<T>(url: URL, schema: z.ZodType<T>, accept: string): Promise<T> {
    return parseJson(url, await this.read(url, maxDocumentBytes, accept), schema);
  }

  async #open(url: URL, request: Request): Promise<Reply> {
    const authorization = this.#authorizations.get(url.origin);
    const first = await this.#follow(url, { ...request, authorization });
    return refusals.includes(first.status) ? await this.#logIn(first, request) : first;
  }

  /** Like an image pull, ends with anonymous access: an expired login must not block public content. */
  async #logIn(refusal: Reply, request: Request): Promise<Reply> {
    const { url, response } = refusal;
    const challenge = response.headers["www-authenticate"] ?? "";
    const logins = await this.#options.openLogins(registryAt(url), {
      signal: this.#options.signal,
    });
    let result = refusal;
    for (const login of [...logins, undefined]) {
      const authorization = /^Bearer .*realm="http/i.test(challenge)
        ? await this.#requestToken(challenge, login)
        : formatBasic(login);
      if (authorization === undefined) continue;
      const reply = await this.#follow(url, { ...request, authorization });
      if (!refusals.includes(reply.status)) {
        this.#authorizations.set(url.origin, authorization);
        return reply;
      }
      // A login that got as far as 404 says more than the refusal of the next.
      if (reply.status === 404) result = reply;
    }
    return result;
  }

  /** The token flow of the distribution registry. Undefined if the login is refused. */
  async #requestToken(challenge: string, login: RegistryLogin | undefined) {
    const fields = new Map(
      challenge.matchAll(/(\w+)="([^"]*)"/g).map(([, key, value]) => [key, value]),
    );
    const url = new URL(fields.get("realm") ?? "");
    const refreshToken = login && "identitytoken" in login ? login.identitytoken : undefined;
    const form =
      refreshToken === undefined
        ? undefined
        : new URLSearchParams({
            grant_type: "refresh_token",
            refresh_token: refreshToken,
            client_id: "skein",
          });
    for (const key of ["service", "scope"]) {
      const value = fields.get(key);
      if (value) (form ?? url.searchParams).set(key, value);
    }
    const reply = await this.#follow(url, form ? { form } : { authorization: formatBasic(login) });
    if (refusals.includes(reply.status)) return undefined;
    const granted = parseJson(url, await readBody(reply, maxDocumentBytes), tokenSchema);
    const token = granted.token || granted.access_token;
    return token ? `Bearer ${token}` : undefined;
  }

  /** A credential goes only to the origin of the first request. */
  async #follow(first: URL, { authorization, ...request }: Request): Promise<Reply> {
    let url = first;
    for (let count = 0; count <= maxRedirects; count++) {
      const reply = await this.#send(
        url,
        url.origin === first.origin ? { ...request, authorization } : request,
      );
      const { location } = reply.response.headers;
      if (!redirects.includes(reply.status) || !location || request.form) return reply;
      url = new URL(location, url);
    }
    throw new RegistryRequestError(first, { kind: "redirects" });
  }

  /** Leaves the response open only if its status is 200. */
  async #send(url: URL, { method, accept, authorization, form }: Request): Promise<Reply> {
    this.#options.checkUrl(url);
    const response = await openHttpResponse(url, {
      method,
      headers: {
        ...(accept && { accept }),
        ...(authorization && { authorization }),
        ...(form && { "content-type": "application/x-www-form-urlencoded" }),
      },
      ...(form && { body: form.toString() }),
      ca: await listAuthorities(url),
      isInsecure: url.host === this.#options.insecureHost,
      signal: this.#options.signal,
    }).catch((error: unknown) => {
      throw new RegistryRequestError(url, { kind: "connection" }, error);
    });
    const status = response.statusCode ?? 0;
    if (status !== 200) response.destroy();
    return { url, status, response };
  }
}

async function readBody({ url, status, response }: Reply, maxBytes: number): Promise<Buffer> {
  if (status === 404) throw new RegistryRequestError(url, { kind: "missing" });
  if (refusals.includes(status)) throw new RegistryRequestError(url, { kind: "denied" });
  if (status !== 200) throw new RegistryRequestError(url, { kind: "status", status });
  return await readBounded(response, maxBytes).catch((error: unknown) => {
    if (error instanceof TooLongError)
      throw new RegistryRequestError(url, { kind: "too_large", maxBytes });
    throw new RegistryRequestError(url, { kind: "connection" }, error);
  });
}

function parseJson<T>(url: URL, body: Buffer, schema: z.ZodType<T>): T {
  try {
    return schema.parse(JSON.parse(body.toString()));
  } catch (cause) {
    throw new RegistryRequestError(url, { kind: "malformed" }, cause);
  }
}

function formatBasic(login: RegistryLogin | undefined): string | undefined {
  if (login === undefined || !("username" in login)) return undefined;
  return `Basic ${Buffer.from(`${login.username}:${login.password}`).toString("base64")}`;
}

/** The name under which a login is stored. */
export function registryAt({ host }: URL): string {
  return host === dockerHubApi ? "docker.io" : host;
}
