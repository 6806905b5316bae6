import { readFileSync } from "node:fs";
import t from "tap";
import { auditActions } from "../../src/api/server/audit-actions.ts";

t.test("the access control page lists exactly the audit actions", async (t) => {
  const page = new URL("../../docs/how-to/access-control.md", import.meta.url);
  const table = /^\| Object \| Actions \|.*?\n\n/ms.exec(readFileSync(page, "utf8"))?.[0] ?? "";
  const cells = table.split("\n").map((row) => row.split("|")[2] ?? "");
  const listed = cells.flatMap((cell) => cell.match(/(?<=`)[a-z-]+(?=`)/g) ?? []);
  t.strictSame([...new Set(listed)].sort(), auditActions.toSorted());
});
