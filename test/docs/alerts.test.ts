import { readFileSync } from "node:fs";
import t from "tap";
import { alertReasons } from "../../src/features/alerts/index.ts";

t.test("the monitoring page lists exactly the alert reasons", async (t) => {
  const page = new URL("../../docs/how-to/monitoring.md", import.meta.url);
  const table = /^\| Reason \|.*?\n\n/ms.exec(readFileSync(page, "utf8"))?.[0] ?? "";
  const rows = [...table.matchAll(/^\| `(\w+)` \| (.*) \|$/gm)].map((row) => row.slice(1));
  t.strictSame(rows, Object.entries(alertReasons));
});
