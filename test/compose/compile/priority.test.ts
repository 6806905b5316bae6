import t from "tap";
import { formatProblem } from "../../../src/compose/load/diagnostics.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { renderManifest } from "../../../src/compose/render/render-manifest.ts";
import { matchWhole } from "../../match-whole.ts";

function parse(key: string) {
  const text = `name: shop\nservices:\n  web:\n    image: web\n${key === "" ? "" : `    ${key}\n`}`;
  return parseManifest({ files: [{ name: "c.yaml", text }], environment: {} });
}

for (const [key, priority] of [
  ["", undefined],
  ["x-priority: 0", undefined],
  ["x-priority: 100", 100],
  ["x-priority: -1000", -1_000],
  ['x-priority: "7"', 7],
] as const) {
  t.test(
    `"${key}" compiles to priority ${priority ?? 0}, which is exported unless it is 0`,
    async (t) => {
      const parsed = parse(key);
      if (parsed.kind === "invalid") throw new Error("invalid");
      const [spec] = parsed.manifest.services;
      t.equal(spec?.placement.priority, priority);
      const rendered = JSON.stringify(renderManifest(parsed.manifest));
      t.equal(rendered.includes("x-priority"), priority !== undefined);
    },
  );
}

for (const key of [
  "x-priority: 1001",
  "x-priority: -1001",
  "x-priority: high",
  "x-priority: 1.5",
]) {
  t.test(`"${key}" is rejected with its position`, async (t) => {
    const parsed = parse(key);
    const problems = parsed.kind === "invalid" ? parsed.problems.map(formatProblem) : [];
    matchWhole(t, problems, [/^c\.yaml:5:17: .*x-priority.*-1000 to 1000/]);
  });
}
