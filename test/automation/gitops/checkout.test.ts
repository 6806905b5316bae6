import { lstatSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { Checkout } from "../../../src/automation/gitops/render/io/checkout.ts";

const link = (path: string) => ({ path, mode: "120000", objectId: "", size: 1 });
const directory = (path: string) => ({ path, mode: "040000", objectId: "", size: 0 });

t.test("a commit with a link and a directory of one name is refused", async (t) => {
  const root = t.testdir({ app: "other" });
  t.throws(() => new Checkout(root, [link("app"), directory("app")]), /two files of one name/);
});

t.test("a link that leaves the repository is neither created nor resolved", async (t) => {
  const root = t.testdir({ app: { top: "..", above: "../..", chained: "top/.." } });
  const outside = ["app/above", "app/chained"];
  const links = ["app/top", ...outside];
  const checkout = new Checkout(root, [directory("app"), ...links.map(link)]);
  const created = links.filter((path) => lstatSync(join(root, path)).isSymbolicLink());
  t.strictSame(created, ["app/top"]);
  for (const path of ["..", ...outside])
    t.throws(() => checkout.resolve(path), /outside the repository/, path);
});
