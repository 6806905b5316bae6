// Reads the route options of an `x-ingress` entry, with one reader per option.

import { routeOptionFields, routeOptionTable } from "../../../model/spec/diff/render-ingress.ts";
import type { RouteOptions } from "../../../model/spec/network/ingress-spec.ts";
import type { Section } from "../../load/section.ts";
import { h2cProtocols } from "../../schema/ingress-keys.ts";
import { readCors } from "./compile-cors.ts";
import {
  readAllowList,
  readForwardAuth,
  readHeaders,
  readHsts,
  readMaintenancePage,
  readRanges,
  readRateLimit,
  readRedirect,
  readRewrite,
  readUsers,
} from "./compile-middleware.ts";

const readFlag = (entry: Section, key: string) => entry.boolean(key) || undefined;
const readDuration = (entry: Section, key: string) => entry.durationMs(key);

/** Each returns undefined for an absent, default or invalid value, and reports an invalid one. */
const readers: {
  readonly [F in keyof RouteOptions & string]: (entry: Section, key: string) => RouteOptions[F];
} = {
  isSticky: readFlag,
  weight: (entry, key) => entry.integer(key),
  isH2c: (entry, key) =>
    (entry.choice(key, ["http", ...h2cProtocols]) ?? "http") !== "http" || undefined,
  stripsPrefix: readFlag,
  rewrite: readRewrite,
  redirect: readRedirect,
  requestHeaders: readHeaders,
  responseHeaders: readHeaders,
  maxBodyBytes: (entry, key) => entry.bytes(key),
  timeoutMs: readDuration,
  idleTimeoutMs: readDuration,
  rateLimit: readRateLimit,
  users: readUsers,
  allow: readAllowList,
  forwardAuth: readForwardAuth,
  compresses: readFlag,
  isInMaintenance: readFlag,
  maintenancePage: readMaintenancePage,
  hsts: readHsts,
  cors: readCors,
  trustedProxies: readRanges,
  logsAccess: readFlag,
};

/** Undefined when the entry sets none. */
export function readRouteOptions(entry: Section): RouteOptions | undefined {
  const set = routeOptionFields
    .map((field) => [field, readers[field](entry, routeOptionTable[field].key)] as const)
    .filter(([, value]) => value !== undefined);
  return set.length === 0 ? undefined : Object.fromEntries(set);
}
