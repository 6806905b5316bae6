import t from "tap";
import { findMistypedPaths } from "../../../../src/client/deploy/file-sync/mistyped-paths.ts";
import { shortDirectory } from "../../../e2e/directory.ts";
import { writeFiles } from "../../../features/file-sync/files.ts";

t.test(
  "findMistypedPaths warns only about a missing source with a similarly named sibling",
  async (t) => {
    const project = writeFiles(shortDirectory(t), { "html/i": "x", "data1/i": "x" });
    const warnings = (...sources: string[]) =>
      findMistypedPaths(
        sources.map((source) => ({ kind: "bind", source, target: "/x", readOnly: false })),
        project,
      ).join("|");
    t.equal(
      warnings("./htlm"),
      "warning: mount source ./htlm does not exist locally. Did you mean ./html?",
    );
    t.match(warnings(`${project}/htlm`), `Did you mean ${project}/html?`);
    t.equal(warnings("./html", "./uploads", "./no/such"), "");
    t.equal(warnings("./data1", "./data2"), "", "a mounted sibling is not suggested");
    t.equal(warnings("/ect"), "", "host paths outside the project are ignored");
  },
);
