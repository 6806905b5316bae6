// Runs the import rules of `npm run check` on a small tree with planted violations.

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";

/** Paths are below `src/`. A case without a rule is allowed. */
const cases: readonly { readonly from: string; readonly to: string; readonly rule?: string }[] = [
  { from: "features/alerts", to: "model/state/a.ts" },
  { from: "features/watch", to: "features/alerts/a.ts" },
  { from: "cli/output", to: "features/alerts/a.ts" },
  { from: "raft", to: "lib/a.ts" },
  { from: "features/logs", to: "features/secrets/a.ts", rule: "module-features/logs" },
  { from: "cli/session", to: "cli/commands/a.ts", rule: "module-cli/session" },
  { from: "scheduler", to: "transport/a.ts", rule: "module-scheduler" },
  { from: "ui/dashboard", to: "features/alerts/a.ts", rule: "module-ui/dashboard" },
  { from: "features/alerts", to: "cli/session/a.ts", rule: "layer-features" },
  { from: "node", to: "features/alerts/a.ts", rule: "layer-node" },
  { from: "daemon", to: "cli/a.ts", rule: "layer-daemon" },
  { from: "features/unlisted", to: "lib/a.ts", rule: "unlisted-module" },
  { from: "features/alerts", to: "lib/io/a.ts", rule: "pure-file-imports-io" },
  { from: "features/alerts", to: "node:fs", rule: "pure-file-uses-io-package" },
  { from: "features/alerts", to: "scheduler/a.ts", rule: "scheduler-entry-point" },
  { from: "features/alerts", to: "../test/a.ts", rule: "no-test-in-src" },
];

type Report = { summary: { violations: { from: string; rule: { name: string } }[] } };

function listViolations(cwd: string, folder: string) {
  const program = join(root, "node_modules/.bin/depcruise");
  const flags = ["--config", join(root, ".dependency-cruiser.cjs"), "--output-type", "json"];
  const output = execFileSync(process.execPath, [program, folder, ...flags], { cwd });
  const { summary }: Report = JSON.parse(output.toString());
  return summary.violations;
}

t.test("each planted import breaks its rule, and no other", async (t) => {
  const cwd = t.testdir({ "tsconfig.json": "{}" });
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(cwd, "src", path)), { recursive: true });
    writeFileSync(join(cwd, "src", path), text);
  };
  for (const [index, { from, to }] of cases.entries()) {
    const isBuiltIn = to.startsWith("node:");
    if (!isBuiltIn) write(to, "export {};\n");
    write(`${from}/case-${index}.ts`, `import "${isBuiltIn ? to : `./${relative(from, to)}`}";\n`);
  }

  const violations = listViolations(cwd, "src");

  for (const [index, { from, to, rule }] of cases.entries()) {
    const broken = violations
      .filter((violation) => violation.from === `src/${from}/case-${index}.ts`)
      .map((violation) => violation.rule.name);
    t.strictSame(broken, rule === undefined ? [] : [rule], `${from} imports ${to}`);
  }
});

t.test("a cycle is refused in the scripts too, also through a type", async (t) => {
  const cwd = t.testdir({
    "tsconfig.json": "{}",
    scripts: { "a.ts": 'import "./b.ts";', "b.ts": 'import type {} from "./a.ts";' },
  });
  t.strictSame(
    listViolations(cwd, "scripts").map(({ rule }) => rule.name),
    ["no-cycle"],
  );
});
