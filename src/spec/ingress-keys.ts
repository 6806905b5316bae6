import { boolean, choice, integer, type SectionRules, supported, text } from "./key-rule.ts";

export const h2cWords = ["h2c", "grpc"] as const;

export const ingressKeys: SectionRules = {
  host: supported(text, "other.example.com", "The host name, or `*.` and a domain. Required."),
  path: supported(text, "/api", "A prefix of the path. Default `/`."),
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
  strip_prefix: supported(
    boolean,
    "true",
    "The replica is asked without `path`, which it is told in `X-Forwarded-Prefix`.",
  ),
};
