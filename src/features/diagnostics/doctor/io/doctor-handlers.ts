// The API handler for `skein doctor`.

import type { Handlers } from "../../../../api/server/handler.ts";
import { checkClusterWide, unfiltered } from "../../../../api/server/rbac/checks.ts";
import { keepMessages } from "../../../../api/views/redact.ts";
import type { Doctor } from "./doctor.ts";

export const doctorHandlers: Handlers<"doctor", Doctor> = {
  doctor: {
    permission: {
      role: "viewer",
      authorize: checkClusterWide,
      filter: unfiltered,
      redact: keepMessages,
    },
    audit: "none",
    handle: ({ signal, audience }, doctor) => doctor.view({ signal, audience }),
  },
};
