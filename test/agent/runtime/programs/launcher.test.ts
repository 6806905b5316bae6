import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { buildLauncher } from "../../../../src/agent/runtime/io/docker/programs/executables.ts";
import { withLauncher } from "../../../../src/agent/runtime/launcher.ts";
import { template } from "../../../builders.ts";
import { architectures } from "./architectures.ts";

const long = "x".repeat(100_000);
const replacements = new Map([
  ["ab", "a"],
  ["a", ""],
  ["long", long],
  ["A=?", "A=ü\n="],
  ["PATH=?", "PATH=/bin"],
  ["?", "echo"],
]);

for (const { architecture, runner, skip } of architectures) {
  t.test(
    `the launcher for ${architecture} replaces whole texts once, and searches PATH`,
    { skip },
    async (t) => {
      const directory = t.testdir({ echo: "not executable" });
      const file = join(directory, "launcher");
      writeFileSync(file, buildLauncher(architecture, replacements) ?? "", { mode: 0o755 });
      const run = (env: Record<string, string>, ...argv: string[]) =>
        spawnSync(runner, [file, ...argv], { env, encoding: "utf8" });
      t.equal(run({}, "/bin/echo", "ab", "a", "abc", "", "lon").stdout, "a  abc  lon\n");
      t.ok(run({}, "/bin/echo", "long").stdout === `${long}\n`);
      t.equal(run({ A: "?", B: "?", PATH: "?" }, "sh", "-c", 'echo "$A$B"').stdout, "ü\n=?\n");
      t.equal(run({ PATH: `/none::${directory}:/bin:/other`, PATHS: "" }, "?", "1").stdout, "1\n");
      const failure = { status: 127, stderr: /^skein: .* container\n$/ };
      t.match(run({}, "echo", "PATH=/bin"), failure);
      for (const command of ["./echo", "skein-none", ""])
        t.match(run({ PATH: "/bin" }, command), failure);
    },
  );

  t.test(
    `the launcher for ${architecture} sets a umask only if it has one`,
    { skip },
    async (t) => {
      const file = join(t.testdir(), "launcher");
      const run = (umask?: number) => {
        writeFileSync(file, buildLauncher(architecture, new Map(), umask) ?? "", { mode: 0o755 });
        const script = 'umask 011; "$@" /bin/sh -c umask';
        return spawnSync("sh", ["-c", script, "sh", runner, file], { encoding: "utf8" }).stdout;
      };
      t.strictSame([run(0o027), run(0), run()], ["0027\n", "0000\n", "0011\n"]);
    },
  );
}

t.test("the launcher gets the command that the engine would have run", async (t) => {
  const image = async () => ({ entrypoint: ["init"], command: ["default"] });
  for (const [own, expected] of [
    [{}, "init default"],
    [{ command: ["args"] }, "init args"],
    [{ entrypoint: ["own"] }, "own"],
    [{ entrypoint: [""], command: ["args"] }, "args"],
  ] satisfies [object, string][]) {
    const { entrypoint, command } = await withLauncher(
      { "skein.launcher": "/l" },
      template(own),
      image,
    );
    t.equal([entrypoint, command].flat().join(" "), `/l ${expected}`);
  }
});
