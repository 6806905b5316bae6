import t from "tap";
import { requestDurationHistogram } from "../../src/features/metrics/io/exposition.ts";
import { metricFamilies } from "../../src/features/metrics/io/families.ts";
import { checkGeneratedBlocks, code, codeList, renderTable } from "./generated.ts";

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

t.test("the metrics reference matches the table of metrics", async (t) => {
  const families = [...metricFamilies, describeHistogram()];
  checkGeneratedBlocks(t, "metrics.md", {
    nodes: renderFamilies(families.filter(({ help }) => !help.endsWith(leaderNote))),
    leader: renderFamilies(families.filter(({ help }) => help.endsWith(leaderNote))),
  });
});
