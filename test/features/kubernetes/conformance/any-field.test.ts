// Defaults, validation and compilers get well-typed objects in which any field may be set or absent.

import t from "tap";
import { type Shape, shapeOf } from "../../../../src/features/kubernetes/schema/shape.ts";
import {
  findVerdict,
  isGenericField,
} from "../../../../src/features/kubernetes/support/check-support.ts";
import { freshSeed, perTier } from "../../../tier.ts";
import { type Document, KubeHarness } from "../harness.ts";
import { sendTo } from "./compare.ts";
import { createNamespaces } from "./sequences.ts";
import { samples, typeOf, Variants } from "./variants.ts";

const gatewaySpecs = {
  Gateway: { gatewayClassName: "skein", listeners: [{ name: "web", port: 80, protocol: "HTTP" }] },
  GatewayClass: { controllerName: "example.com/gateway" },
  HTTPRoute: {
    parentRefs: [{ name: "public" }],
    rules: [{ backendRefs: [{ name: "web", port: 80 }] }],
  },
};
const objects = [
  ...samples,
  ...Object.entries(gatewaySpecs).map(([kind, spec]) => ({
    apiVersion: "gateway.networking.k8s.io/v1",
    kind,
    spec,
  })),
];

const values = {
  string: ["", "web", "constructor", "/", "a b"],
  boolean: [true, false],
  int32: [-1, 0, 1, 2 ** 31 - 1],
  int64: [-1, 0, 1, 2 ** 53 - 1],
  intOrString: [-1, 0, 2 ** 31 - 1, "", "0%", "web"],
  quantity: ["-1", "0", "1n", "8Ei"],
  bytes: ["", "AAEC"],
  time: ["2030-01-01T00:00:00Z"],
  microTime: ["2030-01-01T00:00:00.000000Z"],
  json: [{}],
};

/** Sets or removes the value at a random path of the schema. */
function changeAnyField(variants: Variants, shape: Shape, value: Document): unknown {
  if (shape.kind === "scalar") return variants.pick<unknown>([undefined, ...values[shape.type]]);
  if (shape.kind === "list")
    return [changeAnyField(variants, shape.item, value?.[0]), ...(value?.slice(1) ?? [])];
  if (shape.kind === "map")
    return {
      ...value,
      [variants.pick(["cpu", "memory", "storage", "constructor"])]: changeAnyField(
        variants,
        shape.item,
        undefined,
      ),
    };
  const fields = [...shape.fields].filter(
    ([name]) => !isGenericField(shape, name) && findVerdict(shape, name)?.level !== "refused",
  );
  const nested = fields.filter(([name]) => typeof value?.[name] === "object");
  if (fields.length === 0 || (!value && variants.chance(0.2))) return {};
  const [name, field] = variants.pick(nested.length > 0 && variants.chance(0.6) ? nested : fields);
  return { ...value, [name]: changeAnyField(variants, field.shape, value?.[name]) };
}

const timeout = 300_000;
// The runner's timeout covers all files in the process, and must not be shortened.
if (import.meta.main) t.setTimeout(timeout);

t.test("no value of any field causes an internal error", { timeout }, async (t) => {
  await using harness = await KubeHarness.start();
  await createNamespaces(sendTo(harness));
  const first = freshSeed();
  const codes = new Set<number>();
  for (let seed = first; seed < first + perTier({ gate: 120, full: 3_000 }); seed++) {
    const sample = objects[seed % objects.length];
    const named = { ...sample, metadata: { namespace: sample.metadata?.namespace, name: "any" } };
    const body = changeAnyField(new Variants(seed, named), shapeOf(typeOf(named)), named);
    const { status } = await harness.request("POST", harness.pathOf(sample), { body });
    if (status >= 500) t.fail(`${sample.kind}, SIM_FROM=${seed}`, { body: JSON.stringify(body) });
    if (status === 201) await harness.request("DELETE", harness.pathOf(named));
    codes.add(status);
  }
  t.ok(codes.has(201) && codes.has(422), "some objects are valid, and some are not");
});
