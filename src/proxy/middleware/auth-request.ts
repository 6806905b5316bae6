// Writes the requests of forward authentication, with the headers of both Traefik and ingress-nginx.

import { type AuthUrl, expandAuthUrl } from "../../model/spec/network/auth-url.ts";
import type { ForwardAuth } from "../../model/spec/network/ingress-spec.ts";
import { formatBindAddress } from "../../model/spec/network/port-address.ts";
import { listIdentityHeaders } from "../../model/spec/network/restrictions.ts";
import { normalizeHostName } from "../http/client-hello.ts";
import { decodeUnreserved } from "../http/url-path.ts";
import { createFieldRemover, createFieldSelector } from "./field-lines.ts";
import { formatForwardingHeaders } from "./forwarded.ts";

/** The request to authenticate. */
export type OriginalRequest = {
  readonly method: string;
  /** The Host header that chose the route. Trusted proxies may pass on a forged X-Forwarded-Host. */
  readonly host: string;
  /** Normalized, and not yet rewritten. */
  readonly target: string;
  /** Its header lines, without hop-by-hop and forwarding fields. */
  readonly lines: string;
  readonly address: string;
  readonly isTls: boolean;
};

const bodyFields = ["content-length", "transfer-encoding", "trailer", "expect"];
/** They refer to the original resource, and would turn the verdict into a 304, 412 or 416. */
const conditionFields = [
  "if-match",
  "if-none-match",
  "if-modified-since",
  "if-unmodified-since",
  "range",
];
/** Authenticators take these for the proxy's description of the request. */
const descriptionFields = [
  "host",
  "x-original-method",
  "x-original-uri",
  "x-original-host",
  "x-scheme",
  "x-auth-request-redirect",
];

/** A route's `forward_auth`, compiled. */
export class AuthRequestWriter {
  /** Selects the lines of the authenticator's response that the replica gets. */
  readonly selectIdentity: (head: string) => string;
  readonly #url: AuthUrl;
  readonly #signIn: string | undefined;
  readonly #removeFields: (lines: string) => string;

  constructor(url: AuthUrl, auth: ForwardAuth) {
    this.selectIdentity = createFieldSelector(auth.headers ?? []);
    this.#url = url;
    this.#signIn = auth.signIn;
    this.#removeFields = createFieldRemover([
      ...bodyFields,
      ...conditionFields,
      ...descriptionFields,
      ...listIdentityHeaders(auth),
    ]);
  }

  formatRequest(request: OriginalRequest): string {
    const { host, port, path, query } = this.#url;
    const values = describeUrl(request);
    const { scheme, http_host: originalHost, request_uri: uri } = values;
    // Unescaped, the client's URI could add parameters for the authenticator.
    const expandedQuery = expandAuthUrl(query, {
      ...values,
      request_uri: values.escaped_request_uri,
    });
    const ownHost = port === undefined ? host : formatBindAddress(host, port);
    const ownLines = [
      `GET ${path}${expandedQuery} HTTP/1.1`,
      `Host: ${host === undefined ? originalHost : ownHost}`,
      `X-Forwarded-Method: ${request.method}`,
      `X-Forwarded-Uri: ${uri}`,
      `X-Original-Method: ${request.method}`,
      `X-Original-URL: ${scheme}://${originalHost}${uri}`,
      `X-Real-IP: ${request.address}`,
    ];
    const forwarding = formatForwardingHeaders(request, originalHost);
    return `${ownLines.join("\r\n")}\r\n${forwarding}${this.#removeFields(request.lines)}\r\n`;
  }

  /** Undefined if the route has no sign-in page. */
  signInLocation(request: OriginalRequest): string | undefined {
    return this.#signIn && expandAuthUrl(this.#signIn, describeUrl(request));
  }
}

/** Uses one spelling of host and path, since authenticators match their rules against the text. */
function describeUrl({ method, host, target, isTls }: OriginalRequest) {
  const name = normalizeHostName(host);
  const [port = ""] = /:\d+$/.exec(host) ?? [];
  const uri = decodeUnreserved(target);
  return {
    scheme: isTls ? "https" : "http",
    host: name,
    http_host: port === (isTls ? ":443" : ":80") ? name : name + port,
    request_method: encodeURIComponent(method),
    request_uri: uri,
    escaped_request_uri: encodeURIComponent(uri),
  };
}
