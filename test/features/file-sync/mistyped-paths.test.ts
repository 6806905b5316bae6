import t from "tap";
import { findMistypedPaths } from "../../../src/features/file-sync/io/deploy/mistyped-paths.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { writeFiles } from "./files.ts";

t.test(
  "findMistypedPaths warns only about a missing source with a similarly named sibling",
  async (t) => {
    const project = writeFiles(shortDirectory(t), { "html/i": "x", "data1/i": "x" });
    const told = (...sources: string[]) =>
      findMistypedPaths(
        sources.map((source) => ({ kind: "bind", source, target: "/x", readOnly: false })),
        project,
      ).join("|");
    t.equal(
      told("./htlm"),
      "warning: mount source ./htlm does not exist locally. Did you mean ./html?",
    );
    t.match(told(`${project}/htlm`), `Did you mean ${project}/html?`);
    t.equal(told("./html", "./uploads", "./no/such"), "");
    t.equal(told("./data1", "./data2"), "", "a mounted sibling is not suggested");
    t.equal(told("/ect"), "", "host paths outside the project are ignored");
  },
);
