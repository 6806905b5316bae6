import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { z } from "zod";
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
