import { readFileSync } from "node:fs";
import t from "tap";
import { addDaemonCommand } from "../../src/cli/daemon-commands.ts";
import { makeProgram } from "../../src/cli/program.ts";
import { parseManifest } from "../../src/compose/parse-manifest.ts";

const readme = readFileSync(new URL("../../README.md", import.meta.url), "utf8");
const blocksOf = (language: string): readonly string[] =>
  [...readme.matchAll(new RegExp(`\`\`\`${language}\\n(.*?)\`\`\``, "gs"))].map(
    ([, text = ""]) => text,
  );

t.test("the README goes from an image to a page with a manifest and one command", async (t) => {
  const [text = ""] = blocksOf("yaml");
  const parsed = parseManifest({ files: [{ name: "compose.yaml", text }], environment: {} });
  t.equal(parsed.kind, "valid");
  t.match(text, /^ +image: /m);
  const steps = blocksOf("sh").find((block) => block.includes("skein up"));
  t.match(steps, /skein up -f compose\.yaml\n[^\n]*curl http/, "one deployment, then one request");
});

t.test("the README names commands that there are", async (t) => {
  const program = makeProgram("0.0.0");
  addDaemonCommand(program, { version: "0.0.0", mainPath: "" });
  const known = program.commands.flatMap((command) => [command.name(), ...command.aliases()]);
  const named = blocksOf("sh").flatMap((block) =>
    [...block.matchAll(/(?:^|[ #$(])skein ([a-z]+)/gm)].map(([, name = ""]) => name),
  );
  t.ok(named.length > 5);
  t.strictSame(
    named.filter((name) => !known.includes(name)),
    [],
  );
});
