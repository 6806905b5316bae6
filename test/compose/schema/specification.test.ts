// Compares the key table with the Compose Specification. A key that the table lacks would be
// reported as a misspelling.

import { readFileSync } from "node:fs";
import t from "tap";
import { composeKeysFile, listKeyPaths } from "../../../scripts/compose-keys.ts";
import { composeProgram, findMissingComposePackages } from "../../../scripts/compose-tool.ts";
import type { KeySchema, SectionName } from "../../../src/compose/schema/key-schema.ts";
import { keyTable } from "../../../src/compose/schema/key-table.ts";
import { notFull } from "../../tier.ts";

function isKnown(path: string): boolean {
  let section: SectionName | undefined = "top";
  for (const key of path.split(".")) {
    if (section === undefined || !Object.hasOwn(keyTable[section], key)) return false;
    const schema: KeySchema | undefined = keyTable[section][key];
    // The parser reports an unsupported key by its name, and does not look into its value.
    if (schema === undefined || schema.type.kind === "any") return true;
    section = "section" in schema.type ? schema.type.section : undefined;
  }
  return true;
}

function listUnknown(paths: readonly string[]): readonly string[] {
  return paths.filter((path) => !isKnown(path));
}

t.test("the key table has every key of the specification", async (t) => {
  const paths = readFileSync(composeKeysFile, "utf8").trim().split("\n");
  t.ok(paths.includes("jobs.triggers.schedule.cron"));
  t.strictSame(listUnknown(paths), []);
  const invented = ["job", "services.networks.alias", "services.image.name"];
  t.strictSame(listUnknown(invented), invented);
});

const skip = notFull ?? (findMissingComposePackages().length > 0 && "needs Docker Compose 5");

t.test("the key table has every key that the installed Compose accepts", { skip }, async (t) => {
  const program = readFileSync(composeProgram);
  const id = program.indexOf('"$id": "compose_spec.json"');
  const [start, end] = [program.lastIndexOf("{", id), program.indexOf("\n}", id) + 2];
  const paths = listKeyPaths(JSON.parse(program.toString("utf8", start, end)));
  t.ok(paths.includes("services.networks.aliases"));
  t.strictSame(listUnknown(paths), []);
});
