import t from "tap";
import { canonicalizeQuantity } from "../../../../src/features/kubernetes/quantity.ts";
import { decodeBody } from "../../../../src/features/kubernetes/schema/decode.ts";
import { parseYaml } from "../../../../src/features/kubernetes/schema/yaml.ts";
import { readEncodings } from "../conformance/recording.ts";
import { typeOf } from "../conformance/variants.ts";

const protobuf = "application/vnd.kubernetes.protobuf";
const decode = (kind: string, text: string, contentType = "application/yaml") =>
  decodeBody({ group: "", version: "v1", kind }, contentType, Buffer.from(text, "latin1"));

t.test("decodeBody reads the real server's protobuf and JSON as the same object", async (t) => {
  for (const { object, bytes } of readEncodings()) {
    // Protobuf has no type names inside an object.
    for (const claim of object.spec?.volumeClaimTemplates ?? [])
      Object.assign(claim, { apiVersion: null, kind: null });
    const fromJson = decodeBody(typeOf(object), "", Buffer.from(JSON.stringify(object)));
    t.strictSame(decodeBody(typeOf(object), protobuf, bytes), fromJson, object.kind);
  }
});

t.test("decodeBody takes DeleteOptions of any group, and keeps a meaningful zero", async (t) => {
  t.strictSame(
    decode("DeleteOptions", "{apiVersion: apps/v1, gracePeriodSeconds: 0, dryRun: [], other: 1}"),
    {
      apiVersion: "v1",
      kind: "DeleteOptions",
      gracePeriodSeconds: 0,
    },
  );
});

t.test("parseYaml reads YAML 1.1 without dates and base 60", async (t) => {
  t.strictSame(parseYaml("[0644, yes, 2030-01-31, 22:22, ., e3, ~]"), [
    420,
    true,
    "2030-01-31",
    "22:22",
    ".",
    "e3",
    null,
  ]);
  t.strictSame(parseYaml("- &a {p: 1, q: 1}\n- {<<: *a, q: 2}"), [
    { p: 1, q: 1 },
    { p: 1, q: 2 },
  ]);
});

t.test("parseYaml takes the last value of a repeated key, as charts expect", async (t) => {
  t.strictSame(parseYaml("kind: A\nkind: B"), { kind: "B" });
});

t.test("decodeBody refuses oversized and malformed bodies", async (t) => {
  const doubling = Array.from({ length: 40 }, (_, i) => `a${i + 1}: &a${i + 1} [*a${i}, *a${i}]`);
  const cases = [
    ["RequestEntityTooLarge", `a0: &a0 x\n${doubling.join("\n")}`],
    ["RequestEntityTooLarge", `a: &a ${"x".repeat(10_000)}\nb: [${"*a,".repeat(500)}]`],
    ["RequestEntityTooLarge", `{"a":[${"0,".repeat(200_000)}0]}`],
    ["RequestEntityTooLarge", `k8s\0${"\x08\0".repeat(200_001)}`, protobuf],
    ["BadRequest", "k8s\0\x12\x7f", protobuf],
    ["BadRequest", "a: &a [*a]"],
    ["BadRequest", "[".repeat(100_000)],
    ["BadRequest", `${'{"a":'.repeat(20_000)}1${"}".repeat(20_000)}`, "application/json"],
    ["BadRequest", '{"data":{"__proto__":""}}', "application/json"],
    ["BadRequest", "data: {__proto__: {}}"],
    ["BadRequest", "kind: Pod"],
    ["BadRequest", "kind: Secret\n---\nkind: Secret"],
    ["UnsupportedMediaType", "{}", "text/plain"],
  ] as const;
  for (const [reason, text, contentType] of cases)
    t.throws(
      () => decode("Secret", text, contentType),
      { name: "Error", reason },
      JSON.stringify(text.slice(0, 30)),
    );
});

t.test("decodeBody names the place of an error, and never the value", async (t) => {
  const cases = [
    ["data: {key: hunter2}", "data.key must be base64"],
    ["stringData: {key: [hunter2]}", "stringData.key must be a string"],
    ["stringData:\n  key: |hunter2", "line 2"],
    ["stringData: {key: *hunter2}", "alias"],
    ['{"stringData": {"key": hunter2}}', "JSON", "application/json"],
  ] as const;
  for (const [text, place, contentType] of cases)
    t.throws(
      () => decode("Secret", text, contentType),
      new RegExp(`^(?!.*hunter2).*${place}`, "s"),
    );
});

t.test("canonicalizeQuantity uses the largest suffix of the same family", async (t) => {
  const cases = {
    "0.5": "500m",
    "1000m": "1",
    "1.5Gi": "1536Mi",
    "1024Mi": "1Gi",
    "0.1Ki": "102400m",
    "2000": "2k",
    "12e4": "120e3",
    "-0.0": "0",
    "0.1n": "1n",
    "1e999999999": undefined,
    "1GB": undefined,
  };
  for (const [text, expected] of Object.entries(cases))
    t.equal(canonicalizeQuantity(text), expected, text);
});
