import { spawnSync } from "node:child_process";
import { join } from "node:path";
import t, { type Test } from "tap";

const root = join(import.meta.dirname, "../..");

const prelude = `
  import { existsSync, readdirSync, readlinkSync } from "node:fs";
  import { setImmediate as nextTurn } from "node:timers/promises";
  import { logLeakedFiles, openFile, readChunks } from "${root}/src/lib/io/open-file.ts";
  const logged = [];
  const logger = { warn: ({ path }) => logged.push(path) };
  const isOpen = (name) => readdirSync("/proc/self/fd")
    .map((descriptor) => "/proc/self/fd/" + descriptor)
    .some((link) => existsSync(link) && readlinkSync(link).endsWith("/" + name));
  async function collectUntil(isDone) {
    do { await nextTurn(); gc(); } while (!isDone());
  }
  /** Returns once a leak of this moment was found, and so every earlier one. */
  async function collect() {
    await openFile("marker").then(() => undefined);
    await collectUntil(() => logged.includes("marker"));
    logged.splice(logged.indexOf("marker"), 1);
  }
`;

/** Runs a script in a process that can force a garbage collection. */
function run(t: Test, script: string) {
  const cwd = t.testdir({ data: "one two", marker: "", folder: {} });
  const args = ["--expose-gc", "--input-type=module", "--eval", prelude + script];
  const env = { ...process.env, NODE_OPTIONS: "" };
  return spawnSync(process.execPath, args, { cwd, env, encoding: "utf8", timeout: 50_000 });
}

/** The reason for `openFile`. */
t.test("Node ends a process that leaks a FileHandle, but not a directory", async (t) => {
  const leak = (call: string) => `
    logLeakedFiles(logger);
    await (await import("node:fs/promises")).${call}.then(() => undefined);
    await collect();`;
  t.match(run(t, leak('open("data")')), { status: 1, stderr: /ERR_INVALID_STATE/ });
  t.match(run(t, leak('opendir("folder")')), { status: 0 });
});

const leaks = {
  "a forgotten file": `await openFile("data").then(() => undefined);`,
  "the file of an abandoned generator": `
    async function* read() {
      await using file = await openFile("data");
      yield* readChunks(file, Buffer.alloc(1));
    }
    await read().next();`,
};

for (const [name, leak] of Object.entries(leaks)) {
  t.test(`${name} is closed and logged`, async (t) => {
    const { status, stdout } = run(
      t,
      `logLeakedFiles(logger);
      ${leak}
      await collectUntil(() => logged.length > 0);
      console.log(logged.join(), isOpen("data"));`,
    );
    t.strictSame([status, stdout], [0, "data false\n"]);
  });
}

t.test("without a logger, a leak is reported on stderr", async (t) => {
  const { status, stderr } = run(
    t,
    `process.on("warning", () => logged.push("warning"));
    await openFile("data").then(() => undefined);
    await collectUntil(() => logged.length > 0);`,
  );
  t.equal(status, 0);
  t.match(stderr, /closed a leaked file.*: data\n/);
});

t.test("a file stays open while it is streamed, and a closed one is no leak", async (t) => {
  const { stdout } = run(
    t,
    `logLeakedFiles(logger);
    async function* read() {
      await using file = await openFile("data");
      yield* readChunks(file, Buffer.alloc(4));
    }
    for await (const chunk of read()) {
      await collect();
      console.log(String(chunk), isOpen("data"));
    }
    await collect();
    console.log(logged.length, isOpen("data"));`,
  );
  t.equal(stdout, "one  true\ntwo true\n0 false\n");
});

t.test("a leaked file is closed only after its pending operation", async (t) => {
  const { stdout } = run(
    t,
    `logLeakedFiles(logger);
    async function* slowly() {
      for (const word of ["three", "four"]) {
        await collect();
        yield word;
      }
    }
    await openFile("data", "w").then((file) => file.writeFile(slowly()));
    await collectUntil(() => logged.length > 0);
    await using file = await openFile("data");
    console.log(await file.readFile("utf8"));`,
  );
  t.equal(stdout, "threefour\n");
});

t.test("the lint finds every way to Node's `open` in the sources", async (t) => {
  const banned = [
    'import { open } from "node:fs/promises";',
    'import { rm, open as renamed } from "fs/promises";',
    'import * as namespace from "node:fs/promises";',
    'import whole from "node:fs/promises";',
    'import fs, { readFileSync } from "node:fs";',
    'import { promises } from "node:fs";',
    'export { open as exported } from "node:fs/promises";',
    'await import("node:fs/promises");',
    'process.getBuiltinModule("node:fs");',
  ];
  const allowed = [
    'import { opendir } from "node:fs/promises";',
    'import { open as openDescriptor } from "node:fs";',
  ];
  const cwd = t.testdir({
    "biome.json": JSON.stringify({ plugins: [join(root, "lint/no-raw-open.grit")] }),
    src: { "file.ts": [...banned, ...allowed].join("\n") },
  });
  const args = ["lint", "--only=plugin", "--reporter=github", "src"];
  const biome = join(root, "node_modules/.bin/biome");
  const { stdout } = spawnSync(biome, args, { cwd, encoding: "utf8" });
  t.strictSame(
    [...stdout.matchAll(/,line=(\d+),.*Use openFile/g)].map(([, line]) => Number(line)),
    banned.map((_, i) => i + 1),
  );
});
