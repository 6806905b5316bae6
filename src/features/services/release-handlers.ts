// API handlers for the releases of a project.

import type { Handlers } from "../../api/server/handler.ts";
import { namespaceViewer } from "../../api/server/rbac/checks.ts";
import { releaseViews } from "../../api/views/release-view.ts";
import type { FactsSource } from "../../node/facts.ts";

export const releaseHandlers: Handlers<"releases", FactsSource> = {
  listReleases: {
    permission: namespaceViewer,
    handle: async ({ params }, { facts }) => releaseViews(facts().state, params.namespace),
  },
};
