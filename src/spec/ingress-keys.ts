import { boolean, integer, type SectionRules, supported, text } from "./key-rule.ts";

export const ingressKeys: SectionRules = {
  host: supported(text, "other.example.com", "The host name, or `*.` and a domain. Required."),
  path: supported(text, "/api", "A prefix of the path. Default `/`."),
  port: supported(
    integer(1, 65_535),
    "9000",
    "The port of the container. Default: the only port of the service.",
  ),
  strip_prefix: supported(
    boolean,
    "true",
    "The replica is asked without `path`, which it is told in `X-Forwarded-Prefix`.",
  ),
};
