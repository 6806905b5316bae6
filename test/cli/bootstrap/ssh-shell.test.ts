import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { isOnPath } from "../../../src/agent/runtime/io/docker/engine-socket.ts";
import { SshShell } from "../../../src/cli/bootstrap/ssh-shell.ts";
import { shortDirectory } from "../../e2e/directory.ts";

/** A script replaces ssh here. test/e2e/install/node-add.long.online.test.ts uses a real sshd. */

const target = { url: "ssh://a.invalid", user: "", host: "a.invalid", port: "", socketPath: "" };

for (const loginShell of ["sh", "bash", "zsh", "fish", "tcsh"].filter((name) => isOnPath(name))) {
  t.test(`SshShell runs scripts behind a banner and the login shell ${loginShell}`, async (t) => {
    const directory = shortDirectory(t);
    const log = join(directory, "arguments");
    const ssh = `#!/bin/sh
      echo "$*" >${log}
      printf Welcome; echo Beware >&2
      while [ "$1" != -- ]; do shift; done
      exec ${loginShell} -c "\${3-exit}"`;
    writeFileSync(join(directory, "ssh"), ssh, { mode: 0o755 });
    const environment = { HOME: directory, PATH: `${directory}:${process.env["PATH"]}` };
    await using shell = new SshShell(target, { environment, signal: new AbortController().signal });

    const input = [Buffer.alloc(100_000)];
    t.equal(await shell.run(`echo "it's secret!"\nwc -c`, { input }), "it's secret!\n100000");
    const commandLine = readFileSync(log, "utf8");
    await t.rejects(shell.run("echo broken >&2; false; true"), {
      code: "failed",
      message: /^broken$/,
    });
    t.equal(
      readFileSync(log, "utf8"),
      commandLine,
      "the command line does not depend on the script",
    );
  });
}
