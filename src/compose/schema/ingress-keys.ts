import {
  boolean,
  bytes,
  choice,
  duration,
  integer,
  pairs,
  type SectionRules,
  supported,
  text,
  texts,
} from "./key-rule.ts";

export const h2cWords = ["h2c", "grpc"] as const;

export const ingressKeys: SectionRules = {
  host: supported(
    text,
    "other.example.com",
    "The host name, in any script, or `*.` and a domain. Required.",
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
    "A cookie keeps each client with its replica, on every machine.",
  ),
  weight: supported(
    integer(0, 10_000),
    "90",
    "Services of one namespace may have the same host and path if each names a weight, by which they share the requests. 0: only while no other serves.",
  ),
  app_protocol: supported(
    choice(["http", ...h2cWords]),
    "h2c",
    "`h2c` or `grpc`: the replicas are asked by HTTP/2 without TLS. Default `http`: only calls of gRPC are.",
  ),
  tls: supported(
    choice(["auto", "local", "off"]),
    "local",
    "Who signs the [certificate](../how-to/serve-https.md) of the name: the cluster's issuer (default), its local authority, or nobody.",
  ),
  certificate: supported(
    text,
    "first",
    "A key of the top-level `secrets`: an own certificate with its chain, as PEM.",
  ),
  key: supported(
    text,
    "motd",
    "The same for its private key, where `certificate` does not hold it.",
  ),
  https_redirect: supported(
    boolean,
    "false",
    "Whether HTTP is redirected while the name has a valid certificate. Default: yes, but for one of the local authority, and for names that version 0.1 has routed.",
  ),
  strip_prefix: supported(
    boolean,
    "true",
    "The replica is asked without `path`, which it is told in `X-Forwarded-Prefix`.",
  ),
  rewrite: supported(text, "/v2", "The replica is asked with this in the place of `path`."),
  redirect: supported(
    { kind: "short", section: "redirect", shape: "URL" },
    "https://example.com",
    "Sends clients to another URL or path. No replica is asked, and no `port` is needed.",
  ),
  request_headers: supported(
    pairs,
    "{X-Tenant: shop}",
    "Headers that the replica gets in the place of the client's. An empty value removes one.",
  ),
  response_headers: supported(pairs, "{X-Frame-Options: DENY}", "The same for answers."),
  max_body: supported(bytes(), "10M", "A larger request gets 413. Default: no limit."),
  timeout: supported(
    duration(1),
    "30s",
    "From the end of a request to the beginning of its answer; then 504. Default: no limit.",
  ),
  idle_timeout: supported(
    duration(1),
    "5m",
    "Ends a request, stream or WebSocket on which nothing has travelled for so long. Default: no limit.",
  ),
  rate_limit: supported(
    { kind: "short", section: "rate_limit", shape: "REQUESTS/TIME" },
    "100/m",
    "For each client address, on each machine; beyond it 429.",
  ),
  basic_auth: supported(
    texts,
    '["ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="]',
    "Who alone gets in: `NAME:HASH` as `htpasswd -nB NAME` prints it, each `$` written `$$`. bcrypt up to cost 17, Argon2id, MD5 or SHA-1.",
  ),
  compress: supported(boolean, "true", "Brotli or gzip for answers of text from 1 KiB on."),
  maintenance: supported(boolean, "true", "Every request gets 503; the replicas run on."),
  maintenance_page: supported(
    text,
    "<h1>Back soon</h1>",
    "HTML of at most 32,768 characters, shown during `maintenance` and while no replica is ready.",
  ),
  hsts: supported(
    { kind: "short", section: "hsts", shape: "true" },
    "true",
    "Answers over HTTPS tell browsers never to ask this host without it.",
  ),
  trusted_proxies: supported(
    texts,
    "[10.0.0.0/8]",
    "Addresses, networks or `private`: proxies whose `X-Forwarded-*` and `Forwarded` count here, besides those of `skein daemon --trusted-proxy`.",
  ),
};

export const redirectKeys: SectionRules = {
  to: supported(text, "/new", "A URL or a path. Required."),
  permanent: supported(
    boolean,
    "true",
    "301 in the place of 302; for other methods than GET and HEAD, 308 in the place of 307.",
  ),
  keep_path: supported(
    boolean,
    "false",
    "Whether the query and what follows `path` are added to a `to` without `?` or `#`. Default true.",
  ),
};

export const rateLimitKeys: SectionRules = {
  requests: supported(integer(1, 1_000_000_000), "20", "So many in the long run. Required."),
  per: supported(duration(1), "1m", "In this time. Default 1s."),
  burst: supported(integer(1, 1_000_000_000), "50", "So many at once. Default: `requests`."),
};

export const hstsKeys: SectionRules = {
  max_age: supported(
    duration(),
    "24h",
    "How long browsers remember it; `0s` makes them forget. Default: a year.",
  ),
  include_subdomains: supported(boolean, "true", "It holds for all names below this one."),
  preload: supported(boolean, "true", "Makers of browsers may build it in."),
};
