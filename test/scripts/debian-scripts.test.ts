// Runs the package's scripts below a directory that stands for the root of an installed host.

import { execFileSync } from "node:child_process";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";

const recorder = '#!/bin/sh\necho "$(basename "$0") $*" >>"$(dirname "$0")/calls"\n';

t.test("removing the package only stops the daemon", async (t) => {
  const root = t.testdir({
    etc: { skein: { "daemon.env": "" } },
    run: { systemd: { system: {} } },
    usr: { local: { bin: { skein: recorder, systemctl: recorder } } },
  });
  const bin = join(root, "usr/local/bin");
  for (const program of ["skein", "systemctl"]) chmodSync(join(bin, program), 0o700);
  const script = readFileSync(new URL("../../deploy/debian/prerm", import.meta.url), "utf8");
  const confined = script.replaceAll(/(?<=[\s=])\/(?=(?:etc|run|usr|var)\/)/g, `${root}/`);
  const env = { PATH: `${bin}:${process.env["PATH"]}` };
  execFileSync("sh", ["-c", confined, "prerm", "remove"], { env });
  t.equal(
    readFileSync(join(bin, "calls"), "utf8"),
    "systemctl cat skein\nsystemctl disable --now skein\n",
  );
});
