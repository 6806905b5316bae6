import type { Handlers } from "../api/contract/index.ts";
import type { Content } from "../transport/blobs/index.ts";

export function contentHandlers(
  content: Content,
): Pick<Handlers, "missingContent" | "spreadContent"> {
  return {
    missingContent: async ({ body }) => body.digests.filter((digest) => !content.has(digest)),
    spreadContent: async ({ body, signal }) => {
      await content.spread(body.pieces, { signal });
      return {};
    },
  };
}
