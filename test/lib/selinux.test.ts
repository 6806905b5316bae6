import t from "tap";
import { labelForContainers, restoreLabels } from "../../src/lib/io/selinux.ts";

async function listCommands(isEnabled: boolean) {
  const commands: string[] = [];
  const run = async (tool: string, args: readonly string[]) => {
    commands.push([tool, ...args].join(" "));
    return "";
  };
  const host = { isEnabled: () => isEnabled, run };
  await restoreLabels("/copy", host);
  await labelForContainers([], host);
  await labelForContainers(["/a", "/b"], host);
  return commands;
}

t.test("files are labeled only where SELinux is enabled", async (t) => {
  t.strictSame(await listCommands(false), []);
  t.strictSame(await listCommands(true), [
    "restorecon -R /copy",
    "chcon -t container_file_t -- /a /b",
  ]);
});
