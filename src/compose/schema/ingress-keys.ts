// Key schema of `x-ingress` entries.

import {
  boolean,
  bytes,
  choice,
  duration,
  integer,
  pairs,
  type SectionSchema,
  supported,
  text,
  texts,
} from "./key-schema.ts";

export const h2cProtocols = ["h2c", "grpc"] as const;

export const ingressKeys: SectionSchema = {
  host: supported(
    text,
    "other.example.com",
    "The host name, which may be internationalised, or a wildcard: `*.` and a domain. Required.",
  ),
  path: supported(text, "/api", "A prefix of the path, in whole segments. Default `/`."),
  port: supported(
    integer(1, 65_535),
    "9000",
    "The port of the container. Default: the only port of the service.",
  ),
  sticky: supported(
    boolean,
    "true",
    "Sticky sessions: a cookie pins each client to its replica, on every node.",
  ),
  weight: supported(
    integer(0, 10_000),
    "90",
    "Splits traffic between services of one namespace that have the same host and path. Each must set a weight. With 0, a service gets requests only while no other is serving.",
  ),
  app_protocol: supported(
    choice(["http", ...h2cProtocols]),
    "h2c",
    "`h2c` or `grpc`: the proxy uses HTTP/2 without TLS to the replicas. Default `http`: it does so only for gRPC requests.",
  ),
  tls: supported(
    choice(["auto", "local", "off"]),
    "local",
    "Who signs the host's [certificate](../how-to/serve-https.md): the cluster's issuer (default) or its local CA. `off` disables HTTPS.",
  ),
  certificate: supported(
    text,
    "first",
    "A key of the top-level `secrets`: your own certificate with its chain, as PEM.",
  ),
  key: supported(
    text,
    "motd",
    "The secret with the private key, if `certificate` does not contain it.",
  ),
  https_redirect: supported(
    boolean,
    "false",
    "Whether HTTP is redirected while the host has a valid certificate. Default true, except for certificates from the local CA and for a host that the cluster already routed before an upgrade gave it HTTPS. A route with `basic_auth` is always redirected, unless this is false or `tls` is off.",
  ),
  strip_prefix: supported(
    boolean,
    "true",
    "Removes `path` from the forwarded request, and passes it in `X-Forwarded-Prefix`.",
  ),
  rewrite: supported(text, "/v2", "Replaces `path` with this prefix in the forwarded request."),
  redirect: supported(
    { kind: "short", section: "redirect", shape: "URL" },
    "https://example.com",
    "Redirects clients to another URL or path. Requests reach no replica, so no `port` is needed.",
  ),
  request_headers: supported(
    pairs,
    "{X-Tenant: shop}",
    "Headers to set on requests, replacing the client's. An empty value removes a header.",
  ),
  response_headers: supported(
    pairs,
    "{X-Frame-Options: DENY}",
    "Headers to set or remove on responses.",
  ),
  max_body: supported(bytes(), "10M", "A larger request gets 413. Default: no limit."),
  timeout: supported(
    duration(1),
    "30s",
    "Time allowed from the end of a request to the start of its response; then 504. Default: no limit.",
  ),
  idle_timeout: supported(
    duration(1),
    "5m",
    "Closes a request, stream or WebSocket that has been idle for this long. Default: no limit.",
  ),
  rate_limit: supported(
    { kind: "short", section: "rate_limit", shape: "REQUESTS/TIME" },
    "100/m",
    "A limit per client address and node. Excess requests get 429.",
  ),
  basic_auth: supported(
    texts,
    '["ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="]',
    "Users for HTTP basic authentication: `NAME:HASH` as `htpasswd -nB NAME` prints it, with each `$` written `$$`. bcrypt up to cost 17, Argon2id, MD5 or SHA-1.",
  ),
  allow: supported(
    texts,
    "[10.0.0.0/8]",
    "Addresses, networks or `private`: the only clients that are served. Others get 403. `private` excludes the containers of other projects, and requests that were forwarded for a public client.",
  ),
  forward_auth: supported(
    { kind: "short", section: "forward_auth", shape: "URL" },
    "http://auth:9091/verify",
    "Asks another service about each request. A 2xx admits it; any other response goes to the client.",
  ),
  compress: supported(
    boolean,
    "true",
    "Compresses text responses of 1 KiB or more with Brotli or gzip.",
  ),
  access_log: supported(boolean, "true", "Logs each request, without its headers and query."),
  maintenance: supported(boolean, "true", "Every request gets 503; the replicas keep running."),
  maintenance_page: supported(
    text,
    "<h1>Back soon</h1>",
    "HTML of at most 32,768 characters, shown during `maintenance` and while no replica is ready.",
  ),
  hsts: supported(
    { kind: "short", section: "hsts", shape: "true" },
    "true",
    "Adds `Strict-Transport-Security` to HTTPS responses.",
  ),
  cors: supported(
    { kind: "short", section: "cors", shape: "ORIGIN" },
    "https://shop.example",
    "Lets pages of other origins read the responses. The proxy answers their preflight requests itself, before any restriction.",
  ),
  trusted_proxies: supported(
    texts,
    "[10.0.0.0/8]",
    "Addresses, networks or `private`: proxies whose `X-Forwarded-*` and `Forwarded` headers are trusted, in addition to those of the node setting `--trusted-proxy`.",
  ),
};

export const redirectKeys: SectionSchema = {
  to: supported(text, "/new", "A URL or a path. Required."),
  permanent: supported(
    boolean,
    "true",
    "Uses 301 instead of 302; for methods other than GET and HEAD, 308 instead of 307.",
  ),
  keep_path: supported(
    boolean,
    "false",
    "Whether the query and the rest of the path are appended to a `to` without `?` or `#`. Default true.",
  ),
};

export const forwardAuthKeys: SectionSchema = {
  url: supported(
    text,
    "http://auth:4180/oauth2/auth",
    "A service that this one may reach, or a route of its namespace. Required.",
  ),
  headers: supported(
    texts,
    "[Remote-User]",
    "Headers to copy from the authenticator's response to the request. The client's own are removed.",
  ),
  sign_in: supported(
    text,
    "https://login.example.com/",
    "Where to redirect the client when the authenticator responds with 401.",
  ),
};

export const rateLimitKeys: SectionSchema = {
  requests: supported(
    integer(1, 1_000_000_000),
    "20",
    "The sustained number of requests per period. Required.",
  ),
  per: supported(duration(1), "1m", "The period. Default 1s."),
  burst: supported(integer(1, 1_000_000_000), "50", "The maximum burst. Default: `requests`."),
};

export const corsKeys: SectionSchema = {
  origins: supported(
    texts,
    "[https://*.shop.example]",
    "Origins without a path, or `*` for all. Required.",
  ),
  methods: supported(texts, "[PUT]", "Allowed besides GET, HEAD and POST."),
  headers: supported(texts, "[Authorization]", "Request headers that a page may set."),
  expose_headers: supported(texts, "[ETag]", "Response headers that a page may read."),
  credentials: supported(boolean, "true", "Allows cookies. Browsers refuse that with `*`."),
  max_age: supported(duration(), "1h", "How long browsers cache a preflight. Default 5s."),
};

export const hstsKeys: SectionSchema = {
  max_age: supported(
    duration(),
    "24h",
    "How long browsers cache the policy; `0s` clears it. Default: a year.",
  ),
  include_subdomains: supported(boolean, "true", "Applies the policy to all subdomains."),
  preload: supported(boolean, "true", "Allows browsers to add the host to their preload lists."),
};
