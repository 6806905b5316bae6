import { join } from "node:path";
import t from "tap";
import { planSudoLinkRemoval } from "../../../src/cli/install/sudo-path.ts";

t.test("an uninstall removes sudo's command only if it is the installer's link", async (t) => {
  const directory = t.testdir({
    own: t.fixture("symlink", "skein"),
    foreign: t.fixture("symlink", "other"),
    program: "a program",
  });
  const countSteps = async (name: string) =>
    (await planSudoLinkRemoval({ command: "skein", sudoCommand: join(directory, name) })).length;
  t.equal(await countSteps("own"), 1);
  t.equal(await countSteps("foreign"), 0);
  t.equal(await countSteps("program"), 0);
});
