import { readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { root } from "../../../scripts/run.ts";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import { notLong } from "../../tier.ts";
import { untilValue } from "../../until.ts";
import { type DebianHost, DebianHosts, type Outcome } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { addWorkstation, grantLogin, notAmd64 } from "./workstation.ts";

/** Follows docs/tutorial.md on Debian hosts, with the page's own files and commands. */

const options = { skip: notLong ?? debianHostPackagesMissing() ?? notAmd64, timeout: 1_800_000 };
t.setTimeout(options.timeout);

const user = "ann";
const exampleAddress = "192.0.2.100";

/**
 * The hosts reach no registry, so they get images built from Debian's packages. That of Python
 * already has psycopg2, which leaves nothing for pip to do.
 */
async function addServer(pool: DebianHosts, name: string): Promise<DebianHost> {
  const server = await pool.add(name);
  await server.loadImage("skein-test/python:1");
  await server.loadImage("skein-test/postgres:1");
  await server.must(`docker tag skein-test/postgres:1 postgres:17
    printf 'FROM skein-test/python:1\\nRUN ln -s /bin/true /usr/bin/pip' | docker build --tag python:3 -`);
  return server;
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

async function runCommands(t: Test, block: string, workstation: DebianHost, repeats: boolean) {
  for (const step of block.split(/^(?=\$ )/m)) {
    const [, command = "", expected = ""] = /^\$ (.*?)\n(.*)/s.exec(step) ?? [];
    const run = () => workstation.shell(`exec 2>&1; ${command}`, user);
    const isExpected = ({ stdout }: Outcome) => matchesOutput(stdout, expected);
    const result = repeats
      ? await untilValue(command, run, isExpected, { pollMs: 1_000 })
      : await run();
    if (result.status !== 0)
      throw new Error(`${command}: status ${result.status}\n${result.stdout}`);
    t.ok(isExpected(result), command);
    // dpkg prints carriage returns, which stall the TAP parser.
    t.comment(result.stdout.replaceAll("\r", ""));
  }
}

t.test("the tutorial's commands succeed and print the expected output", options, async (t) => {
  await using pool = new DebianHosts("server");
  const [workstation, n1, n2, n3] = await Promise.all([
    addWorkstation(pool, shortDirectory(t)),
    addServer(pool, "n1"),
    addServer(pool, "n2"),
    addServer(pool, "n3"),
  ]);
  for (const [name, server] of Object.entries({ n1, n2, n3 }))
    await grantLogin(workstation, server, name);
  const page = readFileSync(join(root, "docs/tutorial.md"), "utf8").replaceAll(
    exampleAddress,
    pool.spareAddress,
  );
  const findPrimary = async () => {
    const table = await workstation.must("skein volume ls", user);
    const name = /(\w+) +primary/.exec(table)?.[1] ?? "";
    return new Map(Object.entries({ n1, n2, n3 })).get(name);
  };
  let poweredOff: DebianHost | undefined;
  for (const [, prose = "", block = ""] of page.matchAll(/(.*?)^```\w*\n(.*?)^```$/gms)) {
    if (prose.includes("Power off the primary")) {
      poweredOff = await findPrimary();
      await poweredOff?.cutPower();
    }
    if (prose.includes("Power it on")) await poweredOff?.reboot();
    const file = /[Ss]ave this as `(.+?)`/.exec(prose)?.[1];
    if (file !== undefined) await workstation.must(`printf %s ${shellQuote(block)} >${file}`, user);
    else await runCommands(t, block, workstation, /\bRepeat\b/.test(prose));
  }
  t.equal(t.count, page.match(/^ *\$ /gm)?.length, "no command was skipped");
  t.ok(poweredOff, "a node lost power");
  const setUp = page.slice(0, page.indexOf("\nHello, visitor 1"));
  t.equal(
    setUp.match(/^\$ .*\bskein /gm)?.length,
    4,
    "four Skein commands precede the first response",
  );
});
