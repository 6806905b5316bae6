import { readFileSync } from "node:fs";
import t from "tap";
import { parse } from "yaml";
import { requestDurationHistogram } from "../../src/features/metrics/io/exposition.ts";
import { metricFamilies } from "../../src/features/metrics/io/families.ts";
import { checkGeneratedBlocks, code, codeList, renderTable } from "./generated.ts";

const alerts = new URL("../../deploy/prometheus/alerts.yaml", import.meta.url);

type Rule = {
  readonly alert: string;
  readonly for?: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string };
};

type Family = {
  readonly name: string;
  readonly help: string;
  readonly labelNames: readonly string[];
};

const leaderNote = " Exported by the leader only.";

function describeHistogram(): Family {
  const { name, help, labelNames, boundsMs } = requestDurationHistogram;
  const buckets = boundsMs.map((ms) => ms / 1_000).join(", ");
  return { name, labelNames, help: `${help} A histogram with the buckets ${buckets}.` };
}

/** Renders one table for each set of labels. */
function renderFamilies(families: readonly Family[]): string {
  const byLabels = Map.groupBy(families, ({ labelNames }) => codeList(labelNames));
  const tables = [...byLabels].map(([labels, group]) => {
    const rows = group.map(({ name, help }) => [code(name), help.replace(leaderNote, "")]);
    return renderTable([labels === "" ? "No labels" : `Labels: ${labels}`, "Meaning"], rows);
  });
  return tables.join("\n\n");
}

function renderAlerts(): string {
  const { groups } = parse(readFileSync(alerts, "utf8")) as { groups: { rules: Rule[] }[] };
  const rows = groups
    .flatMap((group) => group.rules)
    .map(({ alert, for: wait = "at once", labels, annotations: { summary } }) => {
      const plain = summary
        .replace(/\{\{ \$labels\.(\w+) \}\}/g, (_, name: string) => name.toUpperCase())
        .replace(/\{\{ \$value.*?\}\}/, "N %");
      return [alert, labels.severity, wait, plain];
    });
  return renderTable(["Alert", "Severity", "After", "Summary"], rows);
}

t.test("the metrics reference matches the table of metrics", async (t) => {
  const families = [...metricFamilies, describeHistogram()];
  checkGeneratedBlocks(t, "metrics.md", {
    nodes: renderFamilies(families.filter(({ help }) => !help.endsWith(leaderNote))),
    leader: renderFamilies(families.filter(({ help }) => help.endsWith(leaderNote))),
    alerts: renderAlerts(),
  });
});
