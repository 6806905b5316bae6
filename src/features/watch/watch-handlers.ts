import type { Handlers } from "../../api/server/handler.ts";
import { checkQueryNamespace, unfiltered } from "../../api/server/rbac/checks.ts";
import type { Live } from "./live.ts";

type Deps = { readonly live: () => Promise<Live> };

export const watchHandlers: Handlers<"watch" | "alerts", Deps> = {
  watch: {
    // `reader.ts` selects the rows by `within`, here and for alerts.
    permission: { role: "viewer", authorize: checkQueryNamespace, filter: unfiltered },
    handle: async function* (request, { live }) {
      yield* (await live()).watch(request);
    },
  },
  listAttention: {
    permission: { role: "viewer", authorize: checkQueryNamespace, filter: unfiltered },
    handle: async (request, { live }) => (await live()).listAttention(request),
  },
};
