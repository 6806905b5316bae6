import { chmodSync } from "node:fs";
import { join, relative } from "node:path";
import t from "tap";
import { findProgram } from "../../src/lib/io/find-program.ts";

t.test("findProgram returns the first executable file on the search path", async (t) => {
  const root = t.testdir({
    plain: { tool: "" },
    folder: { tool: {} },
    dangling: { tool: t.fixture("symlink", "nowhere") },
    first: { tool: "" },
    second: { tool: "" },
  });
  const toolIn = (directory: string) => join(root, directory, "tool");
  chmodSync(toolIn("first"), 0o755);
  chmodSync(toolIn("second"), 0o755);
  const search = (...directories: string[]) =>
    findProgram("tool", directories.map((directory) => join(root, directory)).join(":"));

  t.equal(search("plain"), undefined, "a file that is not executable is no program");
  t.equal(search("folder"), undefined, "nor is a directory");
  t.equal(search("dangling"), undefined, "nor is a broken link");
  t.equal(search("missing", "plain", "folder", "first", "second"), toolIn("first"));

  const relativeEntry = relative(process.cwd(), join(root, "first"));
  t.equal(findProgram("tool", relativeEntry), undefined, "relative entries are skipped");
  t.equal(findProgram(toolIn("second"), ""), toolIn("second"), "a path needs no search");
  t.equal(findProgram(toolIn("plain"), ""), undefined, "but must be executable too");
});
