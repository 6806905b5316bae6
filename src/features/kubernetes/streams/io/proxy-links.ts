// Moves the links and redirects of a pod's response below the path of its proxy subresource.

import { StatusError } from "../../status.ts";

/** A longer tag is passed on unchanged if it spans chunks. */
const maxTagLength = 16 * 1024;
const startTag = /<[a-z][^<>]*>/gi;
const absolutePathAttribute = /(\s(?:href|src|action|poster)\s*=\s*["']?)(\/(?!\/)[^\s"'>]*)/gi;

/**
 * Kubernetes clients follow a redirect with their token, even to another host. So it may lead only
 * to the same port of the same pod.
 */
export function rewriteRedirect(location: string, requested: URL, prefix: string): string {
  const url = URL.parse(location, requested.href);
  // `kubectl proxy` decodes a path before it resolves the dots.
  const hidesParentSegment = /(?:\/|%2f)(?:\.|%2e){2}(?:\/|%2f|$)/i.test(url?.pathname ?? "");
  if (url?.origin !== requested.origin || hidesParentSegment)
    throw new StatusError(
      "ServiceUnavailable",
      `The pod redirects to ${location}, where a client would send its credentials. Use kubectl port-forward.`,
    );
  return addPrefix(url.pathname, prefix) + url.search + url.hash;
}

/** Reads the page as Latin-1, which preserves the bytes of any encoding. */
export async function* rewriteLinks(page: AsyncIterable<Buffer>, prefix: string) {
  const rewriteTag = (tag: string) =>
    tag.replaceAll(absolutePathAttribute, (_, start, path) => start + addPrefix(path, prefix));
  let unfinishedTag = "";
  for await (const chunk of page) {
    const text = unfinishedTag + chunk.toString("latin1");
    const tagStart = text.lastIndexOf("<");
    const endsInTag = tagStart > text.lastIndexOf(">") && text.length - tagStart <= maxTagLength;
    const end = endsInTag ? tagStart : text.length;
    unfinishedTag = text.slice(end);
    yield Buffer.from(text.slice(0, end).replaceAll(startTag, rewriteTag), "latin1");
  }
  yield Buffer.from(unfinishedTag, "latin1");
}

/** An application may have been told its prefix. */
function addPrefix(path: string, prefix: string): string {
  return path.startsWith(`${prefix}/`) ? path : prefix + path;
}
