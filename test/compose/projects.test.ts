import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { readTextFile, requireText } from "../../src/cli/session/text-file.ts";
import { renderManifestText } from "../../src/compose/render/render-manifest.ts";
import { findProblems, parseValid } from "./parse.ts";
import { projects } from "./projects.ts";

const accepted = projects.filter(({ refusal }) => refusal === undefined);

t.test(
  "95 % of 150 projects are accepted without options, and the rest get a reason",
  async (t) => {
    t.ok(projects.length >= 150 && accepted.length >= 0.95 * projects.length);
    for (const { name, text, refusal } of projects) {
      if (refusal !== undefined) {
        t.match(findProblems(text).join(), refusal, name);
        continue;
      }
      const manifest = parseValid(text);
      t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services, name);
    }
  },
);

type Encoding = (text: string) => string | Buffer;

const validEncodings: Readonly<Record<string, Encoding>> = {
  "a byte-order mark": (text) => `\ufeff${text}`,
  "CRLF line endings": (text) => text.replaceAll("\n", "\r\n"),
  "CR line endings": (text) => text.replaceAll("\n", "\r"),
  "mixed line endings": (text) => text.replaceAll(":\n", ":\r\n"),
  "trailing whitespace, and no final newline": (text) => text.trimEnd().replaceAll("\n", " \t\n"),
  "comments in other scripts": (text) => `---\n# Größe 設定 🐳\n${text}`,
  "capitalised booleans": (text) => text.replaceAll(": true", ": True"),
};

const invalidEncodings: readonly (readonly [Encoding, RegExp])[] = [
  [(text) => Buffer.from(`\ufeff${text}`, "utf16le"), /not UTF-8 text; save it as UTF-8/],
  [(text) => Buffer.from(text, "utf16le"), /save it as UTF-8/],
  [(text) => Buffer.from(`# Größe\n${text}`, "latin1"), /c.yaml:1:1: the file is not UTF-8/],
  [(text) => text.replaceAll("  ", "\t"), /\btab/i],
  [(text) => text.replaceAll("  ", "\u00a0 "), /no-break space/],
  [(text) => text.replace(/(image|build): /, "$1:\u00a0"), /no-break space/],
  [(text) => `\`\`\`yaml\n${text}\`\`\`\n`, /Markdown/],
  [(text) => text.replace("services:", "Services:"), /did you mean `services`/],
  [(text) => text.replace(/image:|build:/, (key) => key.toUpperCase()), /mean `(image|build)`/],
];

t.test("re-encoded projects parse identically, or the error names the cause", async (t) => {
  const path = join(t.testdir(), "Compose.YML");
  const read = (saved: string | Buffer) => {
    writeFileSync(path, saved);
    return parseValid(requireText(readTextFile(path, "c.yaml"), "c.yaml")).services;
  };
  for (const { name, text } of accepted.filter((_, i) => i % 15 === 0)) {
    const plain = read(text);
    for (const [how, save] of Object.entries(validEncodings)) {
      t.strictSame(read(save(text)), plain, `${name}: ${how}`);
    }
    for (const [save, cause] of invalidEncodings)
      t.throws(() => read(save(text)), cause, `${name}: ${cause}`);
  }
});
