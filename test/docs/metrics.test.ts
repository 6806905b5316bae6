import { readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { parse } from "yaml";
import { requestDurationHistogram } from "../../src/features/metrics/io/exposition.ts";
import { metricFamilies } from "../../src/features/metrics/io/families.ts";

const page = new URL("../../docs/reference/metrics.md", import.meta.url);
const alerts = new URL("../../deploy/prometheus/alerts.yaml", import.meta.url);

type Rule = {
  readonly alert: string;
  readonly for?: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string };
};

function renderPage(): string {
  const buckets = requestDurationHistogram.boundsMs.map((ms) => ms / 1_000).join(", ");
  const histogram = {
    ...requestDurationHistogram,
    help: `${requestDurationHistogram.help} Buckets: ${buckets}.`,
  };
  const after = metricFamilies.findLastIndex(({ name }) => name.startsWith("skein_http_")) + 1;
  const rows = [...metricFamilies.slice(0, after), histogram, ...metricFamilies.slice(after)].map(
    (each) => {
      const type =
        each === histogram ? "histogram" : /_total$/.test(each.name) ? "counter" : "gauge";
      return `| \`${each.name}\` | ${type} | ${each.labelNames.join(", ")} | ${each.help} |`;
    },
  );
  const { groups } = parse(readFileSync(alerts, "utf8")) as { groups: { rules: Rule[] }[] };
  const rules = groups
    .flatMap((group) => group.rules)
    .map(({ alert, for: wait = "at once", labels, annotations: { summary } }) => {
      const plain = summary
        .replace(/\{\{ \$labels\.(\w+) \}\}/g, (_, name: string) => name.toUpperCase())
        .replace(/\{\{ \$value.*?\}\}/, "N %");
      return `| ${alert} | ${labels.severity} | ${wait} | ${plain} |`;
    });
  return `# Metrics

The Prometheus metrics that each daemon serves at \`/metrics\`. [Monitoring](../how-to/monitoring.md) explains how to scrape them.
This page is generated from the table of metrics.

Each node reports on itself, its tasks, and the requests that entered the cluster through it: sum over \`node\` for a service or a route. Unknown values have no series. A route's series appear with its first request, and reset when the daemon restarts.

| Name | Type | Labels | |
|---|---|---|---|
${rows.join("\n")}

## Alerts

These rules are in [\`deploy/prometheus/alerts.yaml\`](../../deploy/prometheus/alerts.yaml), which has their thresholds.

| Alert | Severity | After | Summary |
|---|---|---|---|
${rules.join("\n")}
`;
}

// `SKEIN_WRITE_DOCS=1` regenerates the page.
if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(page, renderPage());

t.test("the metrics reference matches the table of metrics", async (t) => {
  const hint = "Run `SKEIN_WRITE_DOCS=1 tap test/docs/metrics.test.ts` to regenerate it.";
  t.equal(readFileSync(page, "utf8"), renderPage(), hint);
});
