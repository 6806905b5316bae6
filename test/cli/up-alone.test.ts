// `skein up` starts without the other commands. Its help and errors must not show that.

import { spawnSync } from "node:child_process";
import t from "tap";

const entry = new URL("../../src/main.mjs", import.meta.url).pathname;

t.test("up responds alike with and without the other commands declared", async (t) => {
  const cwd = t.testdir({});
  const run = (...args: string[]) => {
    const env = { PATH: process.env["PATH"], HOME: cwd };
    const options = { cwd, env, encoding: "utf8" } as const;
    const { status, stdout, stderr } = spawnSync(process.execPath, [entry, ...args], options);
    // A hint repeats the flag where it was typed.
    return { status, stdout, stderr: stderr.replace(/ --host \S+/g, "") };
  };
  const host = `--host=${cwd}/none.sock`;
  for (const flag of ["--help", "--abort-on-container-exit", "-V"]) {
    // A flag before the command's name makes the CLI declare every command.
    t.strictSame(run("up", host, flag), run(host, "up", flag), flag);
  }
});
