import { readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { conditionTables } from "../../src/api/views/rollout/conditions.ts";

const page = new URL("../../docs/reference/conditions.md", import.meta.url);
const marker = "<!-- From here on generated from src/api/views/rollout/conditions.ts. -->\n";

t.test("the reference lists every reason of every service condition", async (t) => {
  const rows = Object.entries(conditionTables).flatMap(([type, table]) =>
    Object.entries(table).map(
      ([reason, [status, message]]) =>
        `| \`${type}\` | \`${reason}\` | \`${status}\` | ${message} |\n`,
    ),
  );
  const [prose] = readFileSync(page, "utf8").split(marker);
  const expected = `${prose}${marker}\n| Type | Reason | Status | Message |\n|---|---|---|---|\n${rows.join("")}`;
  if (process.env["SKEIN_WRITE_DOCS"]) writeFileSync(page, expected);
  t.equal(readFileSync(page, "utf8"), expected, "regenerate it with SKEIN_WRITE_DOCS=1");
});
