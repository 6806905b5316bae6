// Bundles the state machine of a release into one file that imports nothing.
// See docs/design/consensus.md#frozen-state-machines.

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { mkdtempDisposable, realpath } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { extractRelease } from "./extract-release.ts";
import { type FrozenOrigin, formatHeader } from "./frozen-files.ts";

/** The libraries that `apply` imports. */
const libraries = ["ipaddr.js", "msgpackr", "zod"];

const entry = `
export { apply, applyUnreadable } from "./src/model/state/fsm/apply.ts";
export { applyEntry } from "./src/model/state/fsm/apply-entry.ts";
export { decodeEntry, describeUndecodable } from "./src/model/state/fsm/command-codec.ts";
`;

/**
 * The file gets this module from its loader. With a copy of its own, the rest of the daemon would
 * not recognize the chunks of its maps, and would compare whole maps after every entry.
 */
const sharedModule = /\/persistent-map\.ts$/;

/** Returns the text of the file. It depends only on the commit, whose lock file pins every tool. */
export async function freezeStateMachine(commit: string) {
  await using temporary = await mkdtempDisposable(join(tmpdir(), "skein-freeze-"));
  const directory = await realpath(temporary.path);
  extractRelease(commit, directory);
  const { version: release, skein, devDependencies } = readPackage(directory);
  installLocked(directory, devDependencies);
  const origin: FrozenOrigin = {
    release,
    commit,
    clusterVersion: skein.rules,
    libraries: Object.fromEntries(
      libraries.map((name) => [name, readPackage(join(directory, "node_modules", name)).version]),
    ),
  };
  const code = await bundleStateMachine(directory);
  const text = `${formatHeader(origin)}"use strict";
module.exports = (persistentMaps) => {
// zod keeps its settings on the global object, where the program's copy of it would change them.
const globalThis = { __proto__: global, __zod_globalConfig: undefined, __zod_globalRegistry: undefined };
${code}
return stateMachine;
};
`;
  return { clusterVersion: origin.clusterVersion, text };
}

function readPackage(directory: string) {
  return JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
}

/** Installs only the libraries and the bundler. npm takes their versions from the lock file. */
function installLocked(directory: string, declared: Readonly<Record<string, string>>): void {
  const needed = [...libraries, "rolldown"].map((name) => [name, declared[name]]);
  const manifest = { type: "module", devDependencies: Object.fromEntries(needed) };
  writeFileSync(join(directory, "package.json"), JSON.stringify(manifest));
  const flags = [
    "--include=dev",
    "--ignore-scripts",
    "--prefer-offline",
    "--no-audit",
    "--no-fund",
  ];
  execFileSync("npm", ["install", `--prefix=${directory}`, ...flags], { cwd: directory });
}

async function bundleStateMachine(directory: string): Promise<string> {
  const input = join(directory, "entry.ts");
  writeFileSync(input, entry);
  const { build }: typeof import("rolldown") = createRequire(input)("rolldown");
  const { output } = await build({
    input,
    cwd: directory,
    // The builds for browsers load no native code, and no module of Node.js.
    platform: "browser",
    external: sharedModule,
    treeshake: {
      moduleSideEffects: (id) => (id.startsWith(`${directory}/src/`) ? false : undefined),
    },
    // An import that stays unresolved is only a warning.
    onLog: (_level, log, report) => report("error", log),
    write: false,
    output: {
      format: "iife",
      name: "stateMachine",
      globals: () => "persistentMaps",
      comments: false,
      // Names and lines stay, so that a stack trace can be read.
      minify: "dce-only",
    },
  });
  return output[0].code;
}
