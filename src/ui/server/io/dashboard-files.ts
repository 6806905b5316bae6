// Serves the dashboard's static files, with caching and security headers.

import type { IncomingMessage, ServerResponse } from "node:http";
import { sendProblem } from "./responses.ts";

/**
 * Allows only same-origin files and requests. Trusted Types keep text from becoming markup or code.
 */
function contentSecurityPolicy(digests: {
  readonly script: string;
  readonly style: string;
}): string {
  return [
    "default-src 'none'",
    `script-src 'self' ${digests.script}`,
    `style-src ${digests.style}`,
    "img-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join("; ");
}

const securityHeaders = {
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  // With `no-referrer`, browsers would also hide the origin from the dashboard's own server.
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
};

type DashboardFile = { readonly type: string; readonly tag: string; readonly gzipped: Buffer };

type Loaded = { readonly files: ReadonlyMap<string, DashboardFile>; readonly policy: string };

let loading: Promise<Loaded> | undefined;

export function isDashboardPath(path: string): boolean {
  return path === "/" || path.startsWith("/assets/");
}

/** The files hold no secrets and need no token. They are loaded on the first request. */
export async function sendDashboardFile(
  path: string,
  { headers }: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  loading ??= load().catch((error: unknown) => {
    loading = undefined;
    throw error;
  });
  const { files, policy } = await loading;
  const file = files.get(path);
  if (file === undefined) {
    sendProblem(
      response,
      "not_found",
      `This version of the dashboard has no ${path}. Reload the page.`,
    );
    return;
  }
  const common = {
    ...securityHeaders,
    "content-security-policy": policy,
    etag: file.tag,
    vary: "accept-encoding",
    // The other files have content hashes in their names.
    "cache-control": path === "/" ? "no-cache" : "public, max-age=31536000, immutable",
  };
  if (headers["if-none-match"] === file.tag) {
    response.writeHead(304, common).end();
    return;
  }
  const acceptsGzip = /\bgzip\b(?!; *q=0(\.0*)?(,|$))/.test(headers["accept-encoding"] ?? "");
  const body = acceptsGzip
    ? file.gzipped
    : process.getBuiltinModule("node:zlib").gunzipSync(file.gzipped);
  response.writeHead(200, {
    ...common,
    ...(acceptsGzip && { "content-encoding": "gzip" }),
    "content-type": file.type,
    "content-length": body.byteLength,
  });
  response.end(body);
}

async function load(): Promise<Loaded> {
  const { files, digests } = await (await import("./bundle-dashboard.ts")).bundleDashboard();
  const byPath = new Map(
    files.map(({ path, type, digest, gzipped }) => [
      path,
      { type, tag: `W/"${digest}"`, gzipped: Buffer.from(gzipped, "base64") },
    ]),
  );
  return { files: byPath, policy: contentSecurityPolicy(digests) };
}
