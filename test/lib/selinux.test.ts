import t from "tap";
import { labelForContainers, restoreLabels } from "../../src/lib/io/selinux.ts";

async function listCommands(isEnabled: boolean) {
  const commands: string[] = [];
  const run = async (command: readonly string[]) => {
    commands.push(command.join(" "));
    return "";
  };
  const host = { isEnabled: () => isEnabled, run };
  const options = { signal: new AbortController().signal };
  await restoreLabels("/copy", host);
  await labelForContainers([], options, host);
  await labelForContainers(["/a", "/b"], options, host);
  return commands;
}

t.test("files are labeled only where SELinux is enabled", async (t) => {
  t.strictSame(await listCommands(false), []);
  t.strictSame(await listCommands(true), [
    "restorecon -R /copy",
    "chcon -R -h -t container_file_t -- /a /b",
  ]);
});
