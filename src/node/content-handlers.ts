// API handlers that find missing blobs and replicate uploaded ones.

import type { Handlers } from "../api/server/handler.ts";
import { anyDeployer } from "../api/server/rbac/checks.ts";
import type { Content } from "../transport/blobs/index.ts";

export const contentHandlers: Handlers<"blobs", Content> = {
  missingContent: {
    // Blobs are addressed by digest and have no effect until a service refers to them.
    permission: anyDeployer,
    audit: "none",
    handle: async ({ body }, content) => body.digests.filter((digest) => !content.has(digest)),
  },
  spreadContent: {
    permission: anyDeployer,
    audit: "none",
    handle: async ({ body, signal }, content) => {
      await content.spread(body.pieces, { signal });
      return {};
    },
  },
};
