// Damaged bodies of every content type must give a StatusError or a well-typed object.

import assert from "node:assert/strict";
import t from "tap";
import { stringify } from "yaml";
import { Findings } from "../../../../src/features/kubernetes/findings.ts";
import { patchTypes } from "../../../../src/features/kubernetes/patch/patch-types.ts";
import { setPodDefaults } from "../../../../src/features/kubernetes/pods/pod-defaults.ts";
import { validatePodSpec } from "../../../../src/features/kubernetes/pods/validate-pod.ts";
import { StatusError } from "../../../../src/features/kubernetes/status.ts";
import { freshSeed, perTier } from "../../../tier.ts";
import { readEncodings } from "../conformance/recording.ts";
import { listValues, Variants, withValue } from "../conformance/variants.ts";
import type { Document } from "../harness.ts";
import { write } from "./write.ts";

const rounds = perTier({ gate: 80, full: 3_000, long: 30_000 });
const oddValues: unknown[] = [
  undefined,
  null,
  "",
  "/",
  -1,
  1e30,
  true,
  [],
  [null],
  [[]],
  {},
  [{}],
  { toString: 1 },
  { $patch: "delete" },
  [{ $patch: 1 }],
  { $retainKeys: 1 },
];
const oddBytes = [
  "",
  "\0",
  "\x7f",
  "\xff".repeat(9),
  "&a ",
  "*a ",
  "<<: ",
  "!!binary ",
  "!!set ",
  "? ",
  "- ",
  "\n",
  "[",
  "{",
  '"',
  "9",
];

function damageValue(variants: Variants, value: Document): Document {
  const [path] = variants.pick([[[]], ...listValues(value)]);
  return withValue(value, path, variants.pick(oddValues)) ?? null;
}

function damageBytes(variants: Variants, bytes: Buffer): Buffer {
  const at = variants.pick([...bytes.keys()]);
  return Buffer.concat([
    bytes.subarray(0, at),
    Buffer.from(variants.pick(oddBytes), "latin1"),
    bytes.subarray(at + variants.pick([0, 1, 1, 9])),
  ]);
}

const bodies: Record<string, (variants: Variants, live: Document, protobuf: Buffer) => unknown> = {
  "application/json": (variants, live) => damageValue(variants, live),
  "application/yaml": (variants) =>
    damageBytes(variants, Buffer.from(stringify(variants.part("merge")))),
  "application/vnd.kubernetes.protobuf": (variants, _, protobuf) => damageBytes(variants, protobuf),
  [patchTypes.json]: (variants) => damageValue(variants, variants.jsonPatch()),
  [patchTypes.merge]: (variants) => damageValue(variants, variants.part("merge")),
  [patchTypes.strategic]: (variants) => damageValue(variants, variants.part("strategic")),
  [patchTypes.apply]: (variants) => damageValue(variants, variants.whole()),
};

function setDefaults({ spec }: Document): void {
  if (spec?.template) setPodDefaults(spec.template.spec);
}

const encodings = readEncodings();

for (const [contentType, createBody] of Object.entries(bodies)) {
  t.test(`mutate survives damaged ${contentType}, and leaves the live object alone`, async (t) => {
    const first = freshSeed();
    const outcomes = new Set<string>();
    for (let seed = first; seed < first + rounds; seed++) {
      const { object: live, bytes } = encodings[seed % encodings.length] ?? assert.fail();
      const before = JSON.stringify(live);
      const body = createBody(
        new Variants(seed, withValue(live, ["metadata", "managedFields"], undefined)),
        live,
        bytes,
      );
      let result: Document;
      try {
        result = write(live, contentType, body, { setDefaults, force: seed % 2 === 0 });
        if (result.spec?.template)
          validatePodSpec(new Findings(), "spec", result.spec.template.spec);
      } catch (cause) {
        if (!(cause instanceof StatusError))
          throw new Error(`SIM_FROM=${seed}: ${cause}`, { cause });
      }
      outcomes.add(result ? "accepted" : "refused");
      assert.equal(JSON.stringify(live), before, `SIM_FROM=${seed}`);
      if (result)
        assert.deepEqual(
          write(result, "application/json", result, { fieldValidation: "Strict" }),
          result,
          `SIM_FROM=${seed}`,
        );
    }
    t.strictSame([...outcomes].sort(), ["accepted", "refused"]);
  });
}
