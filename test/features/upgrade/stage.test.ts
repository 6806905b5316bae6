import { once } from "node:events";
import { closeSync, mkdirSync, openSync, watch, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { queryPackageVersion } from "../../../src/features/upgrade/io/stage.ts";
import { shortDirectory } from "../../e2e/directory.ts";

/** A package whose program creates `attempted` once it has tried to run its "Node.js". */
function createPackage(t: Test) {
  const root = shortDirectory(t);
  const program = join(root, "bin", "skein");
  const node = join(root, "bin", "node");
  mkdirSync(join(root, "bin"));
  const script = `#!/bin/sh\n${node}; status=$?; : >${root}/attempted; exit $status\n`;
  writeFileSync(program, script, { mode: 0o755 });
  writeFileSync(node, "#!/bin/sh\necho 2\n", { mode: 0o755 });
  return { root, program, node };
}

t.test("the version query waits for a program that is still open for writing", async (t) => {
  const { root, program } = createPackage(t);
  const writer = openSync(program, "r+");
  const version = queryPackageVersion(root);
  closeSync(writer);
  t.equal(await version, "2");
});

t.test("the version query waits for a Node.js that is still open for writing", async (t) => {
  const { root, node } = createPackage(t);
  const writer = openSync(node, "r+");
  const watcher = watch(root);
  t.teardown(() => watcher.close());
  const version = queryPackageVersion(root);
  await once(watcher, "change");
  closeSync(writer);
  t.equal(await version, "2");
});
