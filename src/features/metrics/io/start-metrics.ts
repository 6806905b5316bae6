import { bindHandlers, type Handlers } from "../../../api/server/handler.ts";
import type { PrometheusSource } from "../../../api/server/io/metrics-routes.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { FactsSource } from "../../../node/facts.ts";
import { prometheusHandlers } from "./prometheus-handlers.ts";
import type { Measuring } from "./start-figures.ts";

/** Serves the Prometheus endpoint. Its code is loaded on the first scrape. */
export function startMetrics(
  { credentials }: NodeContext,
  { facts, figures }: FactsSource & { readonly figures: Measuring },
): PrometheusSource & { readonly handlers: Handlers<"prometheus"> } {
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
    handlers: bindHandlers(prometheusHandlers, { facts, caPem: credentials.caPem }),
  };
}
