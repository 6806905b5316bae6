import { spawnSync } from "node:child_process";
import t from "tap";

const entry = new URL("../../src/main.mjs", import.meta.url).pathname;

function run(...args: readonly string[]): string {
  return spawnSync(process.execPath, [entry, ...args], { encoding: "utf8" }).stdout;
}

t.test("version prints text, or JSON with the flag in any position", async (t) => {
  const { node } = process.versions;
  const version = /^skein (\S+) \(node /.exec(run("version"))?.[1];
  t.ok(version);
  for (const args of [
    ["version", "--json"],
    ["--json", "version"],
    ["version", "-o", "json"],
  ]) {
    t.strictSame(JSON.parse(run(...args)), { version, node }, args.join(" "));
  }
});
