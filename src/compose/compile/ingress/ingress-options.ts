// Reads the route options of an `x-ingress` entry, with one reader per option.

import { fields, table } from "../../../model/spec/diff/route-keys.ts";
import type { RouteOptions } from "../../../model/spec/network/ingress-spec.ts";
import type { Section } from "../../load/section.ts";
import { h2cWords } from "../../schema/ingress-keys.ts";
import {
  readHeaders,
  readHsts,
  readPage,
  readRanges,
  readRateLimit,
  readRedirect,
  readRewrite,
  readUsers,
} from "./compile-route-rules.ts";

const onlyTrue = (entry: Section, key: string) => entry.boolean(key) || undefined;
const time = (entry: Section, key: string) => entry.durationMs(key);

/** Each returns undefined for an absent, default or invalid value, and reports an invalid one. */
const readers: {
  readonly [F in keyof RouteOptions & string]: (entry: Section, key: string) => RouteOptions[F];
} = {
  isSticky: onlyTrue,
  weight: (entry, key) => entry.integer(key),
  isH2c: (entry, key) =>
    (entry.choice(key, ["http", ...h2cWords]) ?? "http") !== "http" || undefined,
  stripsPrefix: onlyTrue,
  rewrite: readRewrite,
  redirect: readRedirect,
  requestHeaders: readHeaders,
  responseHeaders: readHeaders,
  maxBodyBytes: (entry, key) => entry.bytes(key),
  timeoutMs: time,
  idleTimeoutMs: time,
  rateLimit: readRateLimit,
  users: readUsers,
  compresses: onlyTrue,
  isInMaintenance: onlyTrue,
  maintenancePage: readPage,
  hsts: readHsts,
  trustedProxies: readRanges,
};

/** Undefined when the entry sets none. */
export function readRouteOptions(entry: Section): RouteOptions | undefined {
  const set = fields
    .map((field) => [field, readers[field](entry, table[field].key)] as const)
    .filter(([, value]) => value !== undefined);
  return set.length === 0 ? undefined : Object.fromEntries(set);
}
