import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { buildWaitExecutable } from "../../../../src/agent/runtime/io/docker/address/wait-executable.ts";
import { until } from "../../../until.ts";

const foreverMs = 3_600_000;

for (const [architecture, nodeName, emulator] of [
  ["amd64", "x64", "/usr/bin/qemu-x86_64"],
  ["arm64", "arm64", "/usr/bin/qemu-aarch64"],
] as const) {
  const runner = process.arch === nodeName ? "/usr/bin/env" : emulator;
  const skip = spawnSync(runner, ["--version"]).error !== undefined && "needs qemu-user";

  t.test(`the wait program for ${architecture}`, { skip }, async (t) => {
    const directory = t.testdir({ flag: "0\n", plain: { echo: "" }, folder: { echo: {} } });
    const flag = join(directory, "flag");
    const write = (name: string, content: string | Buffer | undefined) => {
      writeFileSync(join(directory, name), content ?? "", { mode: 0o755 });
      return join(directory, name);
    };
    const build = (name: string, path: string, timeoutMs: number) =>
      write(name, buildWaitExecutable(architecture, { path, value: "done" }, timeoutMs));
    const patient = build("patient", flag, foreverMs);
    const run = (program: string, PATH: string, ...argv: string[]) =>
      spawnSync(runner, [program, ...argv], { env: { PATHS: "", PATH }, encoding: "utf8" });

    t.match(
      run(patient, "/bin", "absent"),
      { status: 127, stderr: "exec absent: no such file or directory\n" },
      "a missing command fails without waiting",
    );
    t.equal(run(build("brief", flag, 10), "", "/bin/echo", "late").stdout, "late\n", "times out");
    const withoutFlag = build("unflagged", join(directory, "none"), foreverMs);
    t.equal(run(withoutFlag, "", "/bin/echo", "now").stdout, "now\n", "needs a flag to wait for");

    const child = spawn(runner, [patient, "/bin/cat", flag]);
    t.teardown(() => void child.kill());
    const sleeps = () => readFileSync(`/proc/${child.pid}/status`, "utf8").match(/^vol.*\s(\d+)/m);
    await until("it has polled several times", () => Number(sleeps()?.[1]) > 20);
    writeFileSync(flag, "done");
    t.equal(String((await once(child.stdout, "data"))[0]), "done", "runs once the flag is set");

    const path = `/none::${directory}/plain:${directory}/folder:/bin:/other`;
    t.equal(run(patient, path, "echo", "a", "", "b").stdout, "a  b\n", "searches PATH");
    for (const [content, reason] of [
      ["echo", "exec format error"],
      ["#!/none\n", "no such file or directory"],
    ] as const) {
      const script = write("script", content);
      t.match(run(patient, "", script), { status: 1, stderr: `exec ${script}: ${reason}\n` });
    }
  });
}
