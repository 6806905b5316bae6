/**
 * Validation patterns for ingress options, many of which the proxy copies verbatim into HTTP
 * headers.
 */

export const headerNamePattern = /^[\w!#$%&'*+.^`|~-]{1,128}$/;
export const headerValuePattern = /^[\t -~]{0,8192}$/;
/** Headers that control message framing and the connection. Only the proxy may set them. */
export const framingHeaderPattern =
  /^(?:connection|content-length|expect|keep-alive|te|trailer|transfer-encoding|upgrade)$/i;

/** Visible ASCII without `?` and `#`. */
export const plainPath = /^\/[!"$->@-~]{0,1023}$/;
export const redirectTarget = /^(?:https?:\/\/[\w[]|\/)[!-~]{0,2048}$/;

/** A leading `*.` matches exactly one label. Browsers send `null` for a page without an origin. */
export const corsOriginPattern =
  /^(?:[a-z][a-z\d+.-]{0,63}:\/\/(?:\*\.)?[\w.-]{1,253}(?::\d{1,5})?|null)$/i;

/** Also accepts `*`, which stands for every origin. */
export function isCorsOrigin(text: string): boolean {
  return text === "*" || corsOriginPattern.test(text);
}

/** The host of a rule that applies to every request. */
export const anyHost = "";

type RouteMatch = {
  readonly host: string;
  readonly path: string;
  readonly isExact?: boolean | undefined;
};

/** Identifies a host route, also in metrics: `shop.example/api`. */
export function hostRouteName({ host, path, isExact }: RouteMatch): string {
  return isExact ? `${host}${path} (exact)` : host + path;
}

export const maxMaintenancePageLength = 32_768;

/**
 * Supported password hashes, with costs that the proxy can afford: bcrypt up to 17, Argon2 below 1
 * GB.
 */
const hashPatterns = {
  bcrypt: /^\$2[aby]\$(?:0[4-9]|1[0-7])\$[./A-Za-z\d]{53}$/,
  md5: /^\$(?:apr)?1\$[^$\s]{1,8}\$[./A-Za-z\d]{22}$/,
  sha1: /^\{SHA\}[+/A-Za-z\d]{27}=$/,
  argon2id: /^\$argon2id\$v=19\$m=\d{2,6},t=[1-9]\d?,p=[1-9]\d?(?:\$[+/A-Za-z\d]{11,128}){2}$/,
} as const;

type HashKind = keyof typeof hashPatterns;

export function detectHashKind(hash: string): HashKind | undefined {
  return (Object.keys(hashPatterns) as HashKind[]).find((kind) => hashPatterns[kind].test(hash));
}
