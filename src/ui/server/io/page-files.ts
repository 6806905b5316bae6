import type { IncomingMessage, ServerResponse } from "node:http";
import { sendProblem } from "./answers.ts";

/** The page may load its own files and ask its own server. No text becomes markup or code. */
function policyFor(digests: { readonly script: string; readonly style: string }): string {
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

const guards = {
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  // With `no-referrer`, browsers would not tell the page's origin to its own server either.
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
};

type PageFile = { readonly type: string; readonly tag: string; readonly gzipped: Buffer };

type Loaded = { readonly files: ReadonlyMap<string, PageFile>; readonly policy: string };

let loading: Promise<Loaded> | undefined;

export function isPagePath(path: string): boolean {
  return path === "/" || path.startsWith("/assets/");
}

/** They hold no secret, and need no token. Nothing of them is in memory before the first is asked for. */
export async function sendPageFile(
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
    sendProblem(response, "not_found", `The page has no ${path} in this version. Load it anew.`);
    return;
  }
  const about = {
    ...guards,
    "content-security-policy": policy,
    etag: file.tag,
    vary: "accept-encoding",
    // The names of the others change with what is in them.
    "cache-control": path === "/" ? "no-cache" : "public, max-age=31536000, immutable",
  };
  if (headers["if-none-match"] === file.tag) {
    response.writeHead(304, about).end();
    return;
  }
  const takesGzip = /\bgzip\b(?!; *q=0(\.0*)?(,|$))/.test(headers["accept-encoding"] ?? "");
  const body = takesGzip
    ? file.gzipped
    : process.getBuiltinModule("node:zlib").gunzipSync(file.gzipped);
  response.writeHead(200, {
    ...about,
    ...(takesGzip && { "content-encoding": "gzip" }),
    "content-type": file.type,
    "content-length": body.byteLength,
  });
  response.end(body);
}

async function load(): Promise<Loaded> {
  const { files, digests } = await (await import("./bundle-page.ts")).bundlePage();
  const byPath = new Map(
    files.map(({ path, type, digest, gzipped }) => [
      path,
      { type, tag: `W/"${digest}"`, gzipped: Buffer.from(gzipped, "base64") },
    ]),
  );
  return { files: byPath, policy: policyFor(digests) };
}
