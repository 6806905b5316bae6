import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t, { type Test } from "tap";
import { root } from "../../../scripts/run.ts";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import { notLong } from "../../tier.ts";
import { type DebianHost, DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { buildImage } from "../images/build.ts";
import { ownVersion } from "../upgrade/packages.ts";

/** Follows docs/tutorial.md on three Debian hosts, with the page's own files and commands. */

const notAmd64 = process.arch !== "x64" && "the tutorial installs the amd64 package";
const options = { skip: notLong ?? longPackagesMissing() ?? notAmd64, timeout: 1_800_000 };
t.setTimeout(options.timeout);

/** The hosts reach no registry, so they get images built from Debian's packages instead. */
const substitutes = { "python:3": "skein-test/python:1", "redis:7": "skein-test/redis:1" };
const user = "ann";

type FindHost = (name: string) => DebianHost;

async function startHosts(pool: DebianHosts, scratch: string): Promise<FindHost> {
  execFileSync("npm", ["run", "deb", "--", "--out", scratch], { cwd: root });
  const archive = join(scratch, "images.tar");
  for (const image of Object.values(substitutes)) buildImage(image, scratch);
  execFileSync("docker", ["save", "--output", archive, ...Object.values(substitutes)]);
  const start = async (name: string) => {
    const host = await pool.add(name);
    await host.copy(join(scratch, `skein_${ownVersion}_amd64.deb`), `/home/${user}`);
    await host.copy(archive, "/root");
    await host.must("docker load --input images.tar");
    for (const [tag, image] of Object.entries(substitutes))
      await host.must(`docker tag ${image} ${tag}`);
    return [name, host] as const;
  };
  const hosts = new Map(await Promise.all(["n1", "n2", "n3"].map(start)));
  return (name) => {
    const host = hosts.get(name);
    if (host === undefined) throw new Error(`The tutorial has no host "${name}".`);
    return host;
  };
}

async function saveFile(host: DebianHost, name: string, text: string): Promise<void> {
  await host.must(`printf %s ${shellQuote(text)} >${name}`, user);
}

/** Performs the steps that the page describes in words. */
async function followProse(prose: string, host: FindHost): Promise<void> {
  if (prose.includes("Copy `join.token`")) {
    const token = await host("n1").must("cat join.token", user);
    for (const name of ["n2", "n3"]) await saveFile(host(name), "join.token", `${token}\n`);
  }
  if (prose.includes("Power off `n3`")) execFileSync("docker", ["kill", host("n3").container]);
  if (prose.includes("Power on `n3`")) await host("n3").reboot();
}

/** Ignores column widths. `…` matches any text within a line or, alone, any number of lines. */
function matchesOutput(actual: string, expected: string): boolean {
  const splitLines = (text: string) =>
    text.split("\n").flatMap((line) => line.trim().replaceAll(/ +/g, " ") || []);
  const pattern = splitLines(expected).map((line) =>
    line === "…" ? "(?:[^\\n]*\\n)*" : `${line.split("…").map(RegExp.escape).join(".*")}\\n`,
  );
  return new RegExp(`^${pattern.join("")}$`).test([...splitLines(actual), ""].join("\n"));
}

async function runCommands(t: Test, block: string, host: FindHost, retryMs: number) {
  for (const step of block.split(/^(?=\w+\$ )/m)) {
    const [, name = "", command = "", expected = ""] = /^(\w+)\$ (.*?)\n(.*)/s.exec(step) ?? [];
    const run = () => host(name).shell(`exec 2>&1; ${command}`, user);
    const deadlineMs = Date.now() + retryMs;
    let result = await run();
    while (!matchesOutput(result.stdout, expected) && Date.now() < deadlineMs) {
      await sleep(1_000);
      result = await run();
    }
    if (result.status !== 0)
      throw new Error(`${command}: status ${result.status}\n${result.stdout}`);
    t.ok(matchesOutput(result.stdout, expected), `${name}$ ${command}`);
    // dpkg prints carriage returns, which stall the TAP parser.
    t.comment(result.stdout.replaceAll("\r", ""));
  }
}

t.test("the tutorial's commands succeed and print the expected output", options, async (t) => {
  await using pool = new DebianHosts("server");
  const host = await startHosts(pool, shortDirectory(t));
  const page = readFileSync(join(root, "docs/tutorial.md"), "utf8");
  for (const [, prose = "", block = ""] of page.matchAll(/(.*?)^```\w*\n(.*?)^```$/gms)) {
    await followProse(prose, host);
    const file = /save this as `(.+?)`/.exec(prose)?.[1];
    if (file !== undefined) await saveFile(host("n1"), file, block);
    else await runCommands(t, block, host, /\bRepeat\b/.test(prose) ? 60_000 : 0);
  }
  t.equal(t.count, page.match(/^ *\w+\$ /gm)?.length, "no command was skipped");
});
