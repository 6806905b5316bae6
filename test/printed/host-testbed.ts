import { execFileSync } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { skein } from "../../scripts/run.ts";
import { collect, type TestHosts } from "../e2e/test-hosts.ts";
import type { Outcome, RunOptions, Testbed } from "./testbed.ts";

/** Every image named in the docs is replaced by busybox, serving HTTP on their ports. */
const images = [
  "example/web:1",
  "example/backup:1",
  "alpine:3",
  "busybox:1.37",
  "nginx",
  "postgres",
  "postgres:17",
];
const serve = 'trap "exit 0" TERM; httpd -p 5432 -h /www; httpd -f -p 80 -h /www & wait';

const numberOf = (node: string) => Number(node.slice(1));

/** A testbed of hosts with their own container engines, and a shell in a real terminal. */
export class HostTestbed implements Testbed {
  readonly directory: string;
  readonly #hosts: TestHosts;

  constructor(hosts: TestHosts, directory: string, hostCount = 3) {
    this.directory = directory;
    this.#hosts = hosts;
    mkdirSync(join(directory, "bin"));
    symlinkSync(skein, join(directory, "bin/skein"));
    writeFileSync(join(directory, "bin/sudo"), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
    const script = `mkdir -p image/bin image/www image/data; cd image; echo hello >www/index.html
      cp "$(command -v busybox)" bin
      for each in $(busybox --list | grep -vx busybox); do ln -s busybox "bin/$each"; done
      tar -cf ../image.tar .`;
    execFileSync("sh", ["-ec", script], { cwd: directory });
    const command = `CMD ${JSON.stringify(["sh", "-c", serve])}`;
    for (let number = 1; number <= hostCount; number += 1) {
      const id = hosts.docker(number, "import", "-c", command, join(directory, "image.tar")).stdout;
      hosts.docker(
        number,
        "import",
        "-c",
        'CMD ["date"]',
        join(directory, "image.tar"),
        "example/once:1",
      );
      for (const image of images) hosts.docker(number, "tag", id.trim(), image);
    }
  }

  addressOf(node: string): string {
    return this.#hosts.address(numberOf(node));
  }

  async type(line: string, { folder, on, reply }: RunOptions): Promise<Outcome> {
    const env = [
      "env",
      "-C",
      folder,
      `HOME=${this.directory}`,
      `PATH=${this.directory}/bin:${process.env["PATH"]}`,
      "SHELL=/bin/bash",
      `SKEIN_DATA_DIR=${this.directory}/${on}`,
    ];
    if (line.includes("skein daemon")) {
      const argv = [...env, `SKEIN_NAME=${on}`, "bash", "-c", line];
      this.#hosts.spawn(numberOf(on), argv, { logFile: join(this.directory, `${on}.log`) });
      return await this.type(`until skein node inspect ${on}; do sleep 0.5; done`, { folder, on });
    }
    const shell = reply === undefined ? ["bash", "-c"] : ["script", "/dev/null", "-qec"];
    const child = this.#hosts.open(numberOf(on), [
      ...env,
      "timeout",
      "90",
      ...shell,
      `exec 2>&1; set -o pipefail; ${line}`,
    ]);
    child.stdin.on("error", () => undefined);
    child.stdout.on("data", (text) => {
      if (/password: |\[y\/N\] |\/ # /.test(text)) child.stdin.write(`${reply}\n`);
    });
    const { status, stdout, stderr } = await collect(child);
    return { status, output: stdout + stderr };
  }

  stop(node: string): Promise<void> {
    return this.#hosts.kill(numberOf(node));
  }
}
