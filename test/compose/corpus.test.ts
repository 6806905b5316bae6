import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { parseManifest } from "../../src/compose/parse-manifest.ts";
import { renderManifestText } from "../../src/compose/render/render-manifest.ts";
import { refusedByMatrix } from "./matrix.ts";
import { parseValid } from "./parse.ts";

/**
 * Manifests modelled on the Compose Specification's examples (`spec-`) and on published projects.
 * Each starts with its expected result:
 *
 * # verdict: refused
 * # keys: 5:5 build, 9:5 depends_on
 * # values: 12:9
 *
 * `keys` must also match what the reference page rejects. `SKEIN_WRITE_CORPUS=1` regenerates these
 * headers; review them before committing.
 */

const folder = new URL("corpus/", import.meta.url);
const files = readdirSync(folder).filter((name) => name.endsWith(".yaml"));
const environment = { SET: "1", EMPTY: "" };

const other: Readonly<Record<string, string>> = {
  "other/compose.yaml": "services: {helper: {image: 'example/helper:1'}}",
};

/** Every referenced file exists. */
function readFile(path: string): string | undefined {
  return other[path.replace(/^\.\//, "")] ?? "A=1";
}

function classify(name: string, text: string) {
  const files = [{ name, text }];
  const parsed = parseManifest({ files, environment, readFile, directory: "corpus" });
  if (parsed.kind === "valid") return { verdict: "accepted", keys: [], values: [] };
  const problems = parsed.problems.map(({ position, message }) => {
    const key =
      /^(?:unknown key )?`(?:[^`]*\.)?([^`.:]+)`(?: is not supported yet$| in | at )/.exec(
        message,
      )?.[1];
    const isKey = /^unknown key |^`[^`:]+` is not supported yet$/.test(message);
    const lineColumn = `${position.line}:${position.column}`;
    return { position: lineColumn, key: isKey ? key : undefined };
  });
  const keys = problems.flatMap(({ position, key }) =>
    key === undefined ? [] : [`${position} ${key}`],
  );
  const values = problems.flatMap(({ position, key }) => (key === undefined ? [position] : []));
  return { verdict: "refused", keys, values };
}

function formatHeader({ verdict, keys, values }: ReturnType<typeof classify>): string {
  return [
    `# verdict: ${verdict}`,
    ...(keys.length > 0 ? [`# keys: ${keys.join(", ")}`] : []),
    ...(values.length > 0 ? [`# values: ${values.join(", ")}`] : []),
    "",
  ].join("\n");
}

/** Positions are relative to the body, without the header. */
function split(text: string): { readonly head: string; readonly body: string } {
  const head = /^(?:# (?:verdict|keys|values): .*\n)*/.exec(text)?.[0] ?? "";
  return { head, body: text.slice(head.length) };
}

if (process.env["SKEIN_WRITE_CORPUS"] === "1") {
  for (const name of files) {
    const { body } = split(readFileSync(new URL(name, folder), "utf8"));
    writeFileSync(new URL(name, folder), formatHeader(classify(name, body)) + body);
  }
}

t.test("The corpus is large and varied", async (t) => {
  const isSpecification = (name: string) => name.startsWith("spec-");
  t.ok(files.filter(isSpecification).length >= 75);
  t.ok(files.filter((name) => !isSpecification(name)).length >= 80);
});

for (const name of files) {
  t.test(`The manifest ${name} has its expected verdict`, async (t) => {
    const { head, body } = split(readFileSync(new URL(name, folder), "utf8"));
    const result = classify(name, body);
    t.equal(formatHeader(result), head);
    const refused = refusedByMatrix(body).map(({ key, position }) => `${position} ${key}`);
    // If a file cannot be loaded, the first error hides the rest.
    const isUnreadable = result.values.length > 0 && result.keys.length === 0;
    if (!isUnreadable)
      t.strictSame([...result.keys].sort(), refused.sort(), "matches the reference page");
    if (result.verdict === "refused") return;
    const options = { environment, readFile, directory: "corpus" };
    const { namespace, services, extensions } = parseValid(body, options);
    const again = parseValid(renderManifestText({ namespace, services, extensions }));
    t.strictSame(again.services, services, "round-trips through export");
  });
}
