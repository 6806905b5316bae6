// A cluster of test hosts whose nodes are named as in the guides: n1, n2 and so on.

import { execFileSync } from "node:child_process";
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import type { Outcome } from "../printed/testbed.ts";
import type { TypeLine } from "../printed/transcripts/shell-session.ts";
import { until } from "../until.ts";
import { shortDirectory, type TestScope } from "./directory.ts";
import { buildImage } from "./images/build.ts";
import { TestHosts } from "./test-hosts.ts";

export const postgresImage = "skein-test/postgres:1";

export class GuideHosts {
  readonly hosts: TestHosts;
  /** The reader's working folder and home, which all hosts see. */
  readonly folder: string;
  readonly #numbers: readonly number[];

  constructor(hosts: TestHosts, count: number, folder: string) {
    this.hosts = hosts;
    this.folder = folder;
    this.#numbers = Array.from({ length: count }, (_, index) => index + 1);
    mkdirSync(join(folder, "bin"));
    symlinkSync(hosts.program, join(folder, "bin/skein"));
  }

  /** Boots hosts that are torn down with the test. */
  static async boot(t: TestScope, count: number): Promise<GuideHosts> {
    const hosts = await TestHosts.start(count);
    t.teardown(() => hosts[Symbol.asyncDispose]());
    return new GuideHosts(hosts, count, shortDirectory(t));
  }

  /** Starts the daemons, and waits until all of them vote. */
  async startCluster(flags: readonly string[] = []): Promise<void> {
    this.hosts.startDaemon(1, "--name=n1", ...flags);
    await this.untilPrinted("skein node ls", /leader/);
    const token = /^skein1_\S+/m.exec(await this.must("skein token create"))?.[0] ?? "";
    const joining = ["--join", `${this.hosts.address(1)}:7946`, "--token", token];
    // One after another, because listings have the nodes in the order in which they joined.
    for (const number of this.#numbers.slice(1)) {
      this.hosts.startDaemon(number, `--name=n${number}`, ...flags, ...joining);
      await this.untilPrinted("skein node ls", new RegExp(`^n${number} +ready`, "m"));
    }
    if (this.#numbers.length > 1) await this.untilPrinted("skein status", /^quorum +3 of 3/m);
  }

  /** Runs a line on the node that the prompt names, or on n1. */
  readonly type: TypeLine = async (line, { on = "n1" }): Promise<Outcome> => {
    const { folder } = this;
    const variables = [`HOME=${folder}`, `PATH=${folder}/bin:${process.env["PATH"]}`];
    const argv = [
      "env",
      "-C",
      folder,
      ...variables,
      "bash",
      "-ec",
      `exec 2>&1 </dev/null; ${line}`,
    ];
    const { status, stdout } = await this.hosts.execAsync(Number(on.slice(1)), argv);
    return { status, output: stdout };
  };

  async must(line: string, on = "n1"): Promise<string> {
    const { status, output } = await this.type(line, { on });
    if (status !== 0) throw new Error(`${line}: status ${status}\n${output}`);
    return output;
  }

  async untilPrinted(line: string, pattern: RegExp, on = "n1"): Promise<void> {
    let output = "";
    const isPrinted = async () => {
      ({ output } = await this.type(line, { on }));
      return pattern.test(output);
    };
    await until(`${line} prints ${pattern}`, isPrinted, { pollMs: 500, describe: () => output });
  }

  /** Gives every host a `postgres:17`, which is built from Debian's packages. */
  async loadPostgres(): Promise<void> {
    await this.loadImage(postgresImage, "postgres:17");
    // Debian's version is not that of the tag. Like the official image, this one then states it.
    const major = `docker run --rm --network=none --entrypoint=ls ${postgresImage} /usr/lib/postgresql`;
    const build = `printf 'FROM ${postgresImage}\\nENV PG_MAJOR=%s' "$(${major})" | docker build -t postgres:17 -`;
    await this.must(`${build} && docker save --output image.tar postgres:17`, "n1");
    const load = "docker load --input image.tar";
    await Promise.all(this.#numbers.map((number) => this.must(load, `n${number}`)));
  }

  /** Gives every host a test image, under the name that a guide uses. */
  async loadImage(image: string, name: string): Promise<void> {
    buildImage(image, this.folder);
    execFileSync("docker", ["save", "--output", join(this.folder, "image.tar"), image]);
    const load = `docker load --input image.tar; docker tag ${image} ${name}`;
    await Promise.all(this.#numbers.map((number) => this.must(load, `n${number}`)));
  }
}
