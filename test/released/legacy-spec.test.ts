import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { z } from "zod";
import { findLegacyRelease } from "../../src/api/contract/http.ts";
import { specForRelease } from "../../src/features/services/legacy-views.ts";
import { type ServiceSpec, toLegacySpec } from "../../src/model/spec/index.ts";
import { serviceSpecSchema } from "../../src/model/spec/service-spec.ts";
import { checkOutRelease, release } from "./release.ts";

type Schema = z.core.JSONSchema.JSONSchema;

/** Generates one minimal value for each field and enum value of a schema. */
function generateSamples(schema: Schema): readonly unknown[] {
  const variants = schema.oneOf ?? schema.anyOf;
  if (variants) return variants.flatMap(generateSamples);
  if (schema.items) return generateSamples(schema.items as Schema).map((item) => [item]);
  if (!schema.properties) return schema.enum ?? [schema.const ?? schema.type];
  return Object.entries(schema.properties).flatMap(([name, field]) =>
    generateSamples(field as Schema).map((value) => ({ [name]: value })),
  );
}

await using directory = await mkdtempDisposable(join(tmpdir(), "skein-first-"));
const program = checkOutRelease(directory.path);
const skip = program === undefined && `this checkout does not have commit ${release}`;

await t.test(
  "exactly the spec fields that 0.1 rejects require an upgraded cluster",
  { skip },
  async (t) => {
    const first = await import(join(String(program), "../../src/spec/service-spec.ts"));
    const sampleSet = (schema: z.ZodType) =>
      new Set(generateSamples(z.toJSONSchema(schema)).map((each) => JSON.stringify(each)));
    const [released, current] = [sampleSet(first.serviceSpecSchema), sampleSet(serviceSpecSchema)];
    const isNewer = (text: string) =>
      toLegacySpec(JSON.parse(text) as ServiceSpec).newer.length > 0;
    t.ok(released.size > 200 && current.size > released.size);
    t.same([...released.difference(current)], [], "no field was removed");
    t.same([...current].filter(isNewer), [...current.difference(released)]);
  },
);

/** The paths of all fields, with `*` for the items of a list or map. */
function listFields(schema: Schema): readonly string[] {
  const variants = schema.oneOf ?? schema.anyOf;
  if (variants) return variants.flatMap(listFields);
  const item = schema.items ?? schema.additionalProperties;
  const fields = { ...schema.properties, ...(typeof item === "object" && { "*": item }) };
  return Object.entries(fields).flatMap(([name, field]) => [
    name,
    ...listFields(field as Schema).map((path) => `${name}.${path}`),
  ]);
}

await t.test("the CLI of 0.3 is sent no spec field that it rejects", { skip }, async (t) => {
  await using checkout = await mkdtempDisposable(join(tmpdir(), "skein-third-"));
  const sources = join(String(checkOutRelease(checkout.path, "98ce1d67")), "../../src");
  const third = await import(join(sources, "model/spec/service-spec.ts"));
  const { userAgent } = await import(join(sources, "api/contract/http.ts"));
  t.equal(findLegacyRelease(userAgent), "0.3");
  const fieldsOf = (schema: z.ZodType) => new Set(listFields(z.toJSONSchema(schema)));
  const added = fieldsOf(serviceSpecSchema).difference(fieldsOf(third.serviceSpecSchema));
  t.ok(added.has("volumes.*.coverage"));
  for (const path of added) {
    const keys = path.replace(/(ingress|others)\.\*/, "$1.[]").split(".");
    const nest = (value: unknown, key: string) => (key === "[]" ? [value] : { [key]: value });
    const spec = { ingress: [], template: {}, ...(keys.reduceRight(nest, "newer") as object) };
    t.notMatch(
      JSON.stringify(specForRelease(spec as unknown as ServiceSpec, "0.3")),
      "newer",
      path,
    );
  }
});
