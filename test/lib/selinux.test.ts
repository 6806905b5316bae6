import t from "tap";
import { isSelinuxEnabled, labelForContainers, restoreLabels } from "../../src/lib/io/selinux.ts";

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

t.test("SELinux counts as enabled only once it has a policy", async (t) => {
  const sys = () => ({ fs: { selinux: { enforce: "0" } } });
  const withContext = (current: string) => ({ self: { attr: { current } } });
  const directory = t.testdir({
    absent: { proc: withContext("unconfined\n") },
    empty: { sys: sys(), proc: withContext("kernel\0") },
    loaded: { sys: sys(), proc: withContext("system_u:system_r:unconfined_service_t:s0\0") },
  });
  const found = ["absent", "empty", "loaded"].map((root) =>
    isSelinuxEnabled(`${directory}/${root}`),
  );
  t.strictSame(found, [false, false, true]);
});

t.test("files are labeled only where SELinux is enabled", async (t) => {
  t.strictSame(await listCommands(false), []);
  t.strictSame(await listCommands(true), [
    "restorecon -R /copy",
    "chcon -R -h -t container_file_t -- /a /b",
  ]);
});
