import { readFileSync, writeFileSync } from "node:fs";
import { Validator } from "@seriousme/openapi-schema-validator";
import t from "tap";
import { routeNames } from "../../src/api/contract/io/route-index.ts";
import { openApiDocument } from "../../src/api/server/io/openapi/document.ts";
import { declaredHandlers } from "../api/handlers.ts";

const root = new URL("../../", import.meta.url);
const file = new URL("docs/reference/openapi.json", root);
const { version } = JSON.parse(readFileSync(new URL("package.json", root), "utf8"));

/** Keeps values on one line if they fit, so that the file is easy to read and diff. */
function formatJson(value: unknown, indent = ""): string {
  const line = JSON.stringify(value);
  if (typeof value !== "object" || value === null || indent.length + line.length <= 110)
    return line;
  const inner = `${indent} `;
  const parts = Object.entries(value).map(([key, part]) => {
    const name = Array.isArray(value) ? "" : `${JSON.stringify(key)}: `;
    return `${inner}${name}${formatJson(part, inner)}`;
  });
  return `${line[0]}\n${parts.join(",\n")}\n${indent}${line.at(-1)}`;
}

const expected = `${formatJson(JSON.parse(JSON.stringify(await openApiDocument(version, await declaredHandlers()))))}\n`;
if (process.env["SKEIN_WRITE_DOCS"] === "1") writeFileSync(file, expected);

t.test("the OpenAPI document matches the schemas", async (t) => {
  const hint = "Run `SKEIN_WRITE_DOCS=1 npm test -- test/docs` to regenerate it.";
  t.ok(readFileSync(file, "utf8") === expected, hint);
});

t.test(
  "the document is valid OpenAPI 3.1, and has every route with its path parameters",
  async (t) => {
    const validator = new Validator();
    const document = JSON.parse(expected);
    t.strictSame(await validator.validate(document), { valid: true });
    t.equal(validator.version, "3.1");
    type Operation = { operationId: string; parameters?: { name: string; in: string }[] };
    const paths = Object.entries<Record<string, Operation>>(document.paths);
    const operations = paths.flatMap(([path, each]) =>
      Object.values(each).map((one) => ({ path, ...one })),
    );
    const ids = new Set(operations.map(({ operationId }) => operationId));
    t.strictSame(new Set(routeNames).difference(ids), new Set());
    const mismatched = operations.filter(({ path, parameters = [] }) => {
      const described = parameters
        .filter((each) => each.in === "path")
        .map(({ name }) => `{${name}}`);
      return String(described.sort()) !== String((path.match(/\{\w+\}/g) ?? []).sort());
    });
    t.strictSame(mismatched, []);
  },
);
