import { symlinkSync } from "node:fs";
import t from "tap";
import { exists } from "../../../../src/features/replication/io/btrfs/subvolumes.ts";
import { shortDirectory } from "../../../e2e/directory.ts";

t.test("a path that cannot be examined does not count as absent", async (t) => {
  const directory = shortDirectory(t);
  symlinkSync("loop", `${directory}/loop`);
  t.equal(await exists(directory, "live"), false);
  await t.rejects(exists(directory, "loop", "live"), { code: "ELOOP" });
});
