// Reads the middleware options of an `x-ingress` entry: rewrites, redirects, headers, rate limits
// and access restrictions.

import { addressRangeSyntax, isAddressRange } from "../../../model/spec/network/address-ranges.ts";
import {
  authUrlVariables,
  isSignInUrl,
  parseAuthUrl,
} from "../../../model/spec/network/auth-url.ts";
import {
  detectHashKind,
  framingHeaderPattern,
  headerNamePattern,
  headerValuePattern,
  maxMaintenancePageLength,
  plainPath,
  redirectTarget,
} from "../../../model/spec/network/ingress-patterns.ts";
import type { RouteOptions } from "../../../model/spec/network/ingress-spec.ts";
import { readBoolean, readDuration } from "../../../model/spec/scalars.ts";
import { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";

const yearMs = 365 * 86_400_000;

/** Percent-encodes non-ASCII characters as UTF-8, as browsers do. */
export function encodeNonAscii(path: string): string {
  return path.toWellFormed().replace(/\P{ASCII}+/gu, encodeURIComponent);
}

export function readRewrite(entry: Section, key: string): string | undefined {
  const text = entry.text(key);
  if (text === undefined) return undefined;
  if (plainPath.test(encodeNonAscii(text))) return encodeNonAscii(text);
  entry.reject(key, "a path", "write a path that starts with `/` and has no spaces, `?` or `#`");
  return undefined;
}

export function readRedirect(entry: Section, key: string): RouteOptions["redirect"] {
  const value = entry.short(key);
  if (value === undefined) return undefined;
  const long = value instanceof Section ? value : undefined;
  const to = encodeNonAscii((value instanceof Section ? value.text("to") : value.text) ?? "");
  if (!redirectTarget.test(to)) {
    (long ?? entry).reject(
      long ? "to" : key,
      "a URL or a path",
      "write `https://example.com` or `/new`",
    );
    return undefined;
  }
  return {
    to,
    ...(long?.boolean("permanent") && { isPermanent: true }),
    ...(long?.boolean("keep_path") === false && { dropsPath: true }),
  };
}

export function readHeaders(entry: Section, key: string): RouteOptions["requestHeaders"] {
  const headers = [...entry.pairs(key)].map(([name, { position, text = "" }]) => {
    const value = text.trim();
    const problem = validateHeader(name, value);
    if (problem)
      entry.diagnostics.problem(
        position,
        `\`${excerpt(name)}\` in \`${key}\` ${problem}`,
        "change or remove this header",
      );
    return { name, value };
  });
  return headers.length === 0 ? undefined : headers;
}

function validateHeader(name: string, value: string): string | undefined {
  if (!headerNamePattern.test(name)) return "is not a valid header name";
  if (framingHeaderPattern.test(name)) return "is managed by the proxy and cannot be set";
  if (value === "" && name.toLowerCase() === "host") return "can be set, but not removed";
  return headerValuePattern.test(value)
    ? undefined
    : "must be one line of at most 8192 ASCII characters";
}

export function readRateLimit(entry: Section, key: string): RouteOptions["rateLimit"] {
  const value = entry.short(key);
  if (value === undefined) return undefined;
  if (value instanceof Section) {
    if (!value.has("requests")) value.reject("requests", "a number");
    const requests = value.integer("requests") ?? 1;
    const perMs = value.durationMs("per") ?? 1_000;
    return { requests, perMs, burst: value.integer("burst") ?? requests };
  }
  const [, count, period = ""] = /^([1-9]\d{0,8})\/([\w.]+)$/.exec(value.text) ?? [];
  const perMs = readDuration(period.replace(/^(?=[a-z])/, "1"));
  if (perMs) return { requests: Number(count), perMs, burst: Number(count) };
  entry.reject(key, "a number of requests per period", "write `100/s` or `20/5m`");
  return undefined;
}

/** Splits Traefik's comma-separated users, but not at the commas inside an Argon2 hash. */
export function splitUsers(text: string): readonly string[] {
  return text.split(/,(?=[^,:$]+:)/).map((user) => user.trim());
}

/** Reads `basic_auth`. Errors never quote an entry, since it may be a password. */
export function readUsers(entry: Section, key: string): RouteOptions["users"] {
  if (!entry.has(key)) return undefined;
  const { diagnostics } = entry;
  const hint = "generate an entry with `htpasswd -nB NAME`, and write each `$` as `$$`";
  const lines = entry
    .texts(key)
    .flatMap(({ text: list, position }) => splitUsers(list).map((text) => ({ text, position })));
  if (lines.length === 0)
    diagnostics.problem(entry.positionOf(key), `\`${key}\` has no users`, hint);
  const users = new Map<string, string>();
  for (const { text, position } of lines) {
    const [, name = "", written = ""] = /^([^:\p{Cc}]{1,255}):(.+)$/u.exec(text) ?? [];
    // Caddy used to print bcrypt in Base64.
    const hash = /^JDJ[+/A-Za-z\d]{77}$/.test(written) ? atob(written) : written;
    if (detectHashKind(hash) === undefined) {
      const message = `an entry of \`${key}\` is not \`NAME:HASH\` with a hash of bcrypt, Argon2id, MD5 or SHA-1`;
      diagnostics.problem(position, message, hint);
    } else if (users.has(name)) {
      diagnostics.problem(position, `\`${key}\` lists \`${excerpt(name)}\` twice`, "keep one");
    }
    users.set(name, hash);
  }
  return [...users].map(([name, hash]) => ({ name, hash }));
}

/** An empty list is an error, since an unset variable must not make the route public. */
export function readAllowList(entry: Section, key: string): RouteOptions["allow"] {
  if (!entry.has(key)) return undefined;
  const ranges = readRanges(entry, key);
  if (ranges === undefined) {
    const hint = "list the clients' networks, or remove the key to admit everyone";
    entry.diagnostics.problem(entry.positionOf(key), `\`${key}\` has no addresses`, hint);
  }
  return ranges;
}

export function readForwardAuth(entry: Section, key: string): RouteOptions["forwardAuth"] {
  if (!entry.has(key)) return undefined;
  const value = entry.short(key);
  const long = value instanceof Section ? value : undefined;
  const url = (value instanceof Section ? value.text("url") : value?.text) ?? "";
  if (parseAuthUrl(url) === undefined) {
    const hint = "write `http://SERVICE:PORT/PATH`";
    (long ?? entry).reject(long ? "url" : key, "the URL of a service", hint);
  }
  const signIn = long?.text("sign_in");
  if (signIn !== undefined && !isSignInUrl(signIn))
    long?.reject("sign_in", "a URL or a path", `its variables are ${authUrlVariables}`);
  const headers = (long?.texts("headers") ?? []).map(({ text, position }) => {
    const problem = validateHeader(text, "");
    if (problem) {
      const message = `\`${excerpt(text)}\` in \`${key}.headers\` ${problem}`;
      entry.diagnostics.problem(position, message, "change or remove this header");
    }
    return text;
  });
  return { url, ...(headers.length > 0 && { headers }), ...(signIn && { signIn }) };
}

export function readMaintenancePage(entry: Section, key: string): string | undefined {
  const page = entry.text(key);
  if (page === undefined || page.length <= maxMaintenancePageLength) return page;
  const message = `\`${key}\` has ${page.length} characters; at most ${maxMaintenancePageLength} are allowed`;
  entry.diagnostics.problem(entry.positionOf(key), message, "load images from another host");
  return undefined;
}

export function readHsts(entry: Section, key: string): RouteOptions["hsts"] {
  const value = entry.short(key);
  if (value === undefined) return undefined;
  if (value instanceof Section) {
    return {
      maxAgeMs: value.durationMs("max_age") ?? yearMs,
      ...(value.boolean("include_subdomains") && { includesSubdomains: true }),
      ...(value.boolean("preload") && { isPreloaded: true }),
    };
  }
  const isEnabled = readBoolean(value.text);
  if (isEnabled === undefined) entry.reject(key, "true, false or a map", "write `{max_age: 24h}`");
  return isEnabled ? { maxAgeMs: yearMs } : undefined;
}

/** A whole list may come from one variable. */
export function splitList(list: string): readonly string[] {
  return list.split(",").map((range) => range.trim());
}

export function readRanges(entry: Section, key: string): string[] | undefined {
  const ranges = entry
    .texts(key)
    .flatMap(({ text: list, position }) => splitList(list).map((text) => ({ text, position })));
  for (const { text, position } of ranges.filter(({ text }) => !isAddressRange(text))) {
    entry.diagnostics.problem(
      position,
      `\`${excerpt(text)}\` in \`${key}\` is not ${addressRangeSyntax}`,
      "correct or remove the entry",
    );
  }
  return ranges.length === 0 ? undefined : ranges.map(({ text }) => text);
}
