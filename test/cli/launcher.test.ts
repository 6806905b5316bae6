import { spawnSync } from "node:child_process";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";

const bin = new URL("../../bin", import.meta.url).pathname;

t.test("the launcher works from any directory and through symlinks", async (t) => {
  const directory = t.testdir({
    "a package": { bin: t.fixture("symlink", bin) },
    "far away": { below: { skein: t.fixture("symlink", "../../a package/bin/skein") } },
    chained: t.fixture("symlink", "far away/below/skein"),
    linked: t.fixture("symlink", "far away/below"),
  });
  const found = { ...process.env, PATH: `${join(directory, "linked")}:${process.env["PATH"]}` };
  for (const [command, cwd, env] of [
    [join(bin, "skein"), "/", process.env],
    ["./skein", bin, process.env],
    ["./chained", directory, process.env],
    ["a package/bin/skein", directory, process.env],
    ["../linked/skein", join(directory, "a package"), process.env],
    ["skein", "/", found],
  ] as const) {
    const { stdout, stderr } = spawnSync(command, ["version"], { cwd, env, encoding: "utf8" });
    t.match(stdout, /^skein \S+ \(node /, `${command} in ${cwd}: ${stderr}`);
  }
});

t.test("a command that needs no directory works in a deleted one", async (t) => {
  const { stdout, stderr } = runInDeletedDirectory(t, "version");
  t.match(stdout, /^skein \S+ \(node /, stderr);
});

t.test("a deleted directory has no manifest, not even Skein's own", async (t) => {
  const manifest = "services: {web: {image: nginx}}";
  const remade = `mkdir ../gone && echo '${manifest}' > ../gone/compose.yaml`;
  for (const meanwhile of ["true", remade]) {
    const { status, stdout, stderr } = runInDeletedDirectory(t, "config --services", meanwhile);
    t.strictSame([status, stdout], [2, ""]);
    t.match(stderr, /The current directory no longer exists/);
  }
});

t.test("an option that Node also has is passed to the command", async (t) => {
  const args = ["config", "--env-file", "none.env"];
  const { status, stderr } = spawnSync(join(bin, "skein"), args, { encoding: "utf8" });
  t.match(stderr, /^skein: Cannot read none\.env: /);
  t.equal(status, 2);
});

t.test("an incomplete package reports how to get the missing part", async (t) => {
  const directory = t.testdir({
    unbuilt: { bin: {} },
    nodeless: { bin: {}, dist: { "main.mjs": "" } },
  });
  for (const [name, remedy] of [
    ["unbuilt", /without being built.*--ignore-scripts=false/],
    ["nodeless", /needs Node 24 or newer.*--include=optional/],
  ] as const) {
    const program = join(directory, name, "bin", "skein");
    copyFileSync(join(bin, "skein"), program);
    const { status, stderr } = spawnSync("/bin/sh", [program], {
      env: { PATH: "" },
      encoding: "utf8",
    });
    t.equal(status, 1);
    t.match(stderr, remedy);
  }
});

function runInDeletedDirectory(t: Test, command: string, meanwhile = "true") {
  const cwd = t.testdir({ gone: {} });
  const script = [
    // The test runner's preloaded modules fail in a deleted directory.
    "unset NODE_OPTIONS",
    "cd gone",
    "rmdir ../gone",
    meanwhile,
    `exec ${join(bin, "skein")} ${command}`,
  ];
  return spawnSync("sh", ["-ec", script.join("\n")], { cwd, encoding: "utf8" });
}
