// The API handler that returns the addresses and CA for a Prometheus scrape configuration.

import type { Handlers } from "../../../api/server/handler.ts";
import { checkClusterWide, unfiltered } from "../../../api/server/rbac/checks.ts";
import { compareText } from "../../../model/state/index.ts";
import type { FactsSource } from "../../../node/facts.ts";
import type { ClientTrust } from "../../../node/pki/client-trust.ts";

type Deps = FactsSource & { readonly clientTrust: () => ClientTrust };

export const prometheusHandlers: Handlers<"prometheus", Deps> = {
  scraping: {
    permission: { role: "viewer", authorize: checkClusterWide, filter: unfiltered },
    handle: async (_, { facts, clientTrust }) => {
      const { state, log } = facts();
      const rank = (node: (typeof log.voters)[number]) => Number(!log.voters.includes(node));
      const addresses = [...state.nodes.values()]
        .sort((a, b) => rank(a.id) - rank(b.id) || compareText(a.name, b.name))
        .map(({ address }) => address);
      return { ...clientTrust(), addresses };
    },
  },
};
