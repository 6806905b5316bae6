import t from "tap";
import { mistypedPaths } from "../../../src/features/file-sync/io/deploy/mistyped-paths.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { writeFiles } from "./files.ts";

t.test("a missing source beside a like name is told, and no other", async (t) => {
  const project = writeFiles(shortDirectory(t), { "html/i": "x", "data1/i": "x" });
  const told = (...sources: string[]) =>
    mistypedPaths(
      sources.map((source) => ({ kind: "bind", source, target: "/x", readOnly: false })),
      project,
    ).join("|");
  t.equal(told("./htlm"), "warning: ./htlm is mounted, and missing here. Did you mean ./html?");
  t.match(told(`${project}/htlm`), `Did you mean ${project}/html?`);
  t.equal(told("./html", "./uploads", "./no/such"), "");
  t.equal(told("./data1", "./data2"), "", "both are meant");
  t.equal(told("/ect"), "", "the machines' own paths are not looked for here");
});
