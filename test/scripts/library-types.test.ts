import { join } from "node:path";
import t from "tap";
import { generateLibraryTypes } from "../../scripts/library-types.ts";

t.test("the client's type declarations import no source file", async (t) => {
  const declarations = await generateLibraryTypes(
    join(import.meta.dirname, "../../src/cli/library/types.ts"),
  );
  t.match(declarations, /\blistServices\b/);
  t.notMatch(declarations, /^import /m);
});
