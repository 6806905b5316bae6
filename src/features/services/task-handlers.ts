// The API handler that lists tasks.

import type { Handlers } from "../../api/server/handler.ts";
import { checkQueryNamespace } from "../../api/server/rbac/checks.ts";
import { filterByNamespace } from "../../api/server/rbac/filters.ts";
import { redactEach, redactMessage } from "../../api/views/redact.ts";
import { taskViews } from "../../api/views/service-views.ts";
import type { FactsSource } from "../../node/facts.ts";

export const taskHandlers: Handlers<"tasks", FactsSource> = {
  listTasks: {
    permission: {
      role: "viewer",
      authorize: checkQueryNamespace,
      filter: filterByNamespace,
      redact: redactEach(redactMessage),
    },
    handle: async ({ query }, { facts }) => taskViews(facts(), query),
  },
};
