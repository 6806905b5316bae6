import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import t, { type Test } from "tap";
import manifest from "../../package.json" with { type: "json" };
import { nodePackage } from "../../src/features/upgrade/io/package.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const pinned = `node_modules/node-linux-${process.arch}`;
const anyPackage = { "node_modules/a": "1.2.3" };
const pinnedNode = { [pinned]: "26.0.0" };
const installed = { ...anyPackage, ...pinnedNode };
const locked = {
  "": { name: "it", version: "1.0.0" },
  "node_modules/a": { version: "1.2.3" },
  [pinned]: { version: "26.0.0", optional: true },
  "node_modules/for-another-platform": { version: "1.0.0", optional: true },
};

/** A checkout whose only script prints its argument, with a fake npm that logs its own. */
function checkout(
  t: Test,
  packages: Readonly<Record<string, string>>,
  { npm = "exit 0", nodeFolder = pinned } = {},
): string {
  const directory = t.testdir({
    "package.json": JSON.stringify({ ...manifest, ...locked[""] }),
    "package-lock.json": JSON.stringify({ packages: locked }),
    bin: { npm: `#!/bin/sh\necho "$@" >>"$0.log"\n${npm}\n` },
    scripts: { "build.ts": "console.log('runs with', process.argv[2]);" },
  });
  chmodSync(join(directory, "bin", "npm"), 0o755);
  for (const script of ["bootstrap.mjs", "host-lock.mjs"]) {
    cpSync(join(root, "scripts", script), join(directory, "scripts", script));
  }
  mkdirSync(join(directory, nodeFolder, "bin"), { recursive: true });
  const node = `#!/bin/sh\nexec "${process.execPath}" "$@"\n`;
  writeFileSync(join(directory, nodeFolder, "bin", "node"), node, { mode: 0o755 });
  for (const [folder, version] of Object.entries(packages)) {
    mkdirSync(join(directory, folder), { recursive: true });
    writeFileSync(join(directory, folder, "package.json"), JSON.stringify({ version }));
  }
  return directory;
}

type Start = {
  readonly task?: string;
  /** What the script finds in `process` instead of the real values. */
  readonly system?: { readonly platform: string; readonly arch: string; readonly node: string };
};

function start(directory: string, { task = "build", system }: Start = {}): ChildProcess {
  const PATH = `${join(directory, "bin")}:${process.env["PATH"]}`;
  const argv = [join(directory, "scripts", "bootstrap.mjs"), task, "this"];
  if (system !== undefined) {
    const { platform, arch, node } = system;
    const values = {
      platform: { value: platform },
      arch: { value: arch },
      versions: { value: { node } },
    };
    const code = `Object.defineProperties(process,${JSON.stringify(values)})`;
    argv.unshift(`--import=data:text/javascript,${code}`);
  }
  return spawn(process.execPath, argv, { env: { ...process.env, PATH }, stdio: "pipe" });
}

async function run(directory: string, options: Start = {}) {
  const child = start(directory, options);
  const closed = new Promise<number | null>((resolve) => child.once("close", resolve));
  const output = (await child.stdout?.setEncoding("utf8").toArray())?.join("") ?? "";
  const log = join(directory, "bin", "npm.log");
  const npmArgs = existsSync(log) ? readFileSync(log, "utf8") : "";
  return { status: await closed, output, npmArgs };
}

t.test("packages that npm ci has installed are not installed again", async (t) => {
  t.strictSame(await run(checkout(t, installed)), {
    status: 0,
    output: "runs with this\n",
    npmArgs: "",
  });
});

for (const [what, packages] of Object.entries({
  "are missing": {},
  "are of another version": { ...installed, "node_modules/a": "1.2.4" },
  "lack one": pinnedNode,
  "lack the pinned Node": anyPackage,
})) {
  t.test(`packages that ${what} are installed as locked, without install scripts`, async (t) => {
    const { status, output, npmArgs } = await run(checkout(t, packages));
    t.match(npmArgs, /^ci .*--ignore-scripts .*\n$/);
    t.strictSame({ status, output }, { status: 0, output: "runs with this\n" });
  });
}

for (const arch of ["arm64", "x64"]) {
  t.test(`macOS on ${arch} runs its own pinned Node, and installs nothing again`, async (t) => {
    const nodeFolder = `node_modules/${nodePackage(arch, "darwin")}`;
    const directory = checkout(t, anyPackage, { nodeFolder });
    const result = await run(directory, { system: { platform: "darwin", arch, node: "20.0.0" } });
    t.strictSame(result, { status: 0, output: "runs with this\n", npmArgs: "" });
  });
}

for (const [what, task, system, message] of [
  [
    "an old Node where none is pinned",
    "build",
    { platform: "freebsd", node: "24.0.0" },
    /needs Node 26 /,
  ],
  ["a Node too old for npm", "build", { platform: "linux", node: "18.17.0" }, /needs Node 18\.18 /],
  [
    "the demo on macOS",
    "demo",
    { platform: "darwin", node: "26.0.0" },
    /"demo" needs Linux.*npm pack/,
  ],
] as const) {
  t.test(`${what} is refused before packages are installed`, async (t) => {
    const directory = checkout(t, {});
    const child = start(directory, { task, system: { ...system, arch: "x64" } });
    const exited = once(child, "close");
    t.match((await child.stderr?.setEncoding("utf8").toArray())?.join(""), message);
    t.equal((await exited)[0], 1);
    t.notOk(existsSync(join(directory, "bin", "npm.log")), "npm did not run");
  });
}

t.test("of two scripts that start together, one installs the packages", async (t) => {
  // npm installs the missing package once the second script waits, which the test signals by a pipe.
  const npm = `read line <bin/resume; mkdir node_modules/a
    echo '{"version": "1.2.3"}' >node_modules/a/package.json`;
  const directory = checkout(t, pinnedNode, { npm });
  const resume = join(directory, "bin", "resume");
  execFileSync("mkfifo", [resume]);
  const children = [start(directory), start(directory)];
  for (const child of children) {
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      if (text.includes("waiting for process")) void writeFile(resume, "\n");
    });
  }
  const statuses = await Promise.all(
    children.map(async (child) => (await once(child, "close"))[0]),
  );
  t.strictSame(statuses, [0, 0]);
  t.match(readFileSync(join(directory, "bin", "npm.log"), "utf8"), /^ci .*\n$/, "npm ran once");
});

t.test("a signal during installation stops npm, and the script does not start", async (t) => {
  const child = start(checkout(t, {}, { npm: "echo npm runs >&2; exec sleep 60" }));
  const output = child.stdout?.setEncoding("utf8").toArray();
  const ended = new Promise((resolve) =>
    child.once("close", (code, signal) => resolve({ code, signal })),
  );
  child.stderr?.setEncoding("utf8").on("data", (text: string) => {
    if (text.includes("npm runs")) child.kill("SIGTERM");
  });
  t.strictSame(await ended, { code: null, signal: "SIGTERM" });
  t.strictSame(await output, []);
});
