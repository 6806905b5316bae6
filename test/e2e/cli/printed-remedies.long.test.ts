import { execFileSync, spawnSync } from "node:child_process";
import { utimesSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../../scripts/run.ts";
import { planProgramCopy } from "../../../src/cli/install/program-copy.ts";
import { messageOf } from "../../../src/lib/index.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";

t.test(
  "the printed remedy fixes a checkout that is not installed or not built",
  { skip: notLong ?? false, timeout: 900_000 },
  async (t) => {
    const directory = shortDirectory(t);
    const checkout = join(directory, "skein");
    execFileSync("git", ["clone", "--quiet", root, checkout]);
    const type = (line: string, cwd: string) =>
      execFileSync("sh", ["-c", line], { cwd, stdio: "pipe" });

    const start = () =>
      spawnSync("/bin/sh", [join(checkout, "bin/skein"), "version"], {
        env: { PATH: "" },
        encoding: "utf8",
      });
    const install = `npm ci --prefix ${checkout}`;
    t.equal(start().stderr.split("Run: ")[1], `${install}\n`);
    type(install, directory);
    t.match(start(), { status: 0, stdout: /^skein / });

    const at = { copies: join(directory, "copies"), command: join(directory, "command") };
    const copy = () => planProgramCopy(checkout, process.execPath, at);
    utimesSync(join(checkout, "src/main.mjs"), new Date(), new Date());
    const build = "npm run build";
    t.equal(String(await copy().catch(messageOf)).split("Run there: ")[1], build);
    type(build, checkout);
    await t.resolves(copy());
  },
);
