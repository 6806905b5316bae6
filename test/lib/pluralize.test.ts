import t from "tap";
import { pluralize } from "../../src/lib/index.ts";

t.test("pluralize uses the singular only for exactly one", async (t) => {
  const amounts = [0, 0.5, 1, 2].map((count) => pluralize(count, "CPU"));
  t.strictSame(amounts, ["0 CPUs", "0.5 CPUs", "1 CPU", "2 CPUs"]);
});
