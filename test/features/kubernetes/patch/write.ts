import { Findings } from "../../../../src/features/kubernetes/findings.ts";
import { type Mutation, mutate } from "../../../../src/features/kubernetes/patch/mutate.ts";
import { typeOf } from "../conformance/variants.ts";
import type { Document } from "../harness.ts";

/** Updates or patches `live`, depending on the content type. */
export function write(
  live: Document,
  contentType: string,
  body: unknown,
  options: Partial<Mutation> = {},
): Document {
  return mutate({
    type: typeOf(live),
    verb: contentType.includes("patch") ? "patch" : "update",
    contentType,
    body: body instanceof Uint8Array ? body : Buffer.from(JSON.stringify(body)),
    live,
    manager: "test",
    force: false,
    fieldValidation: "Warn",
    time: "2030-01-01T00:00:00Z",
    setDefaults: () => undefined,
    findings: new Findings(),
    ...options,
  });
}
