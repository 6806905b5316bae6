import type { MetricsHandlers } from "../../../api/contract/contract.ts";
import type { Metrics } from "../../../api/server/io/metrics-routes.ts";
import type { Facts } from "../../../api/views/views-of-state.ts";
import { compareText } from "../../../model/state/index.ts";
import { anyNodeName } from "../../../transport/io/pki/credentials.ts";
import type { Measuring } from "./start-figures.ts";

/** Nothing of Prometheus is loaded before its first scrape. */
export function startMetrics(parts: {
  readonly facts: () => Facts;
  readonly figures: Measuring;
  readonly caPem: string;
}): Metrics & { readonly handlers: MetricsHandlers } {
  const { facts, figures, caPem } = parts;
  return {
    scrape: async (wanted) => {
      const [{ scrapeOf }, { expose }, readings] = await Promise.all([
        import("./scrape.ts"),
        import("./exposition.ts"),
        figures.read(wanted),
      ]);
      return await expose(scrapeOf(facts(), readings));
    },
    targets: async () => (await import("./scrape.ts")).targetsOf(facts()),
    handlers: {
      scraping: async () => {
        const { state, log } = facts();
        const rank = (node: (typeof log.voters)[number]) => Number(!log.voters.includes(node));
        const addresses = [...state.nodes.values()]
          .sort((a, b) => rank(a.id) - rank(b.id) || compareText(a.name, b.name))
          .map(({ address }) => address);
        return { caPem, serverName: anyNodeName, addresses };
      },
    },
  };
}
