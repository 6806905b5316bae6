import type { Handlers } from "../../../../api/server/handler.ts";
import { checkClusterWide, unfiltered } from "../../../../api/server/rbac/checks.ts";
import type { Doctor } from "./doctor.ts";

export const doctorHandlers: Handlers<"doctor", Doctor> = {
  doctor: {
    permission: { role: "viewer", authorize: checkClusterWide, filter: unfiltered },
    audit: "none",
    handle: ({ signal }, doctor) => doctor.view({ signal }),
  },
};
