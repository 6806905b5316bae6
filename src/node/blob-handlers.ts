// API handlers that find missing blobs and replicate uploaded ones.

import type { Handlers } from "../api/server/handler.ts";
import { anyDeployer } from "../api/server/rbac/checks.ts";
import type { ContentService } from "../transport/blobs/index.ts";

export const blobHandlers: Handlers<"blobs", ContentService> = {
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
      await content.storeOnQuorum(body.pieces, { signal });
      return {};
    },
  },
};
