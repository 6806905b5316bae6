// Limits and times. The merge rules are compared with a real server in ../conformance/.

import t from "tap";
import { Findings } from "../../../../src/features/kubernetes/findings.ts";
import { patchTypes } from "../../../../src/features/kubernetes/patch/patch-types.ts";
import type { Document } from "../harness.ts";
import { write } from "./write.ts";

const { apply, json, merge, strategic } = patchTypes;
const podWith = (container: object) => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "web" },
  spec: { containers: [{ name: "web", ...container }] },
});
const create = (object: Document) => write(object, apply, object, { live: undefined });
const manifest = podWith({ image: "web:1", stdin: false, resources: { limits: { cpu: 0.5 } } });
const pod = create(manifest);

t.test("an apply sets its manager's time only if it changes something", async (t) => {
  const time = "2031-01-01T00:00:00Z";
  t.strictSame(write(pod, apply, manifest, { time }), pod);
  t.equal(
    write(pod, apply, podWith({ image: "web:2" }), { time }).metadata.managedFields[0].time,
    time,
  );
});

t.test("an object whose managers were cleared conflicts with the next apply", async (t) => {
  const cleared = write(pod, merge, { metadata: { managedFields: [{}] } });
  t.equal(cleared.metadata.managedFields, undefined);
  t.throws(
    () => write(cleared, apply, podWith({ image: "web:2" })),
    /"before-first-apply": \.spec\.containers\[name="web"\]\.image/,
  );
});

t.test("the oldest of many updaters are merged, and appliers are limited", async (t) => {
  const label = (count: number, type: string) => {
    let object = pod;
    for (let i = 0; i < count; i++)
      object = write(
        object,
        type,
        { apiVersion: "v1", kind: "Pod", metadata: { labels: { [i]: "" } } },
        { manager: `m${100 + i}` },
      );
    return object.metadata.managedFields;
  };
  const [, oldest, ...others] = label(12, merge);
  t.strictSame(Object.keys(oldest.fieldsV1["f:metadata"]["f:labels"]), [".", "f:0", "f:1", "f:2"]);
  t.equal(others.length, 9);
  t.throws(() => label(100, apply), /100 field managers/);
});

t.test("fieldValidation Warn reports an unknown field, and status is dropped", async (t) => {
  const findings = new Findings();
  t.strictSame(
    write(pod, merge, { spec: { constructor: 1 }, status: { phase: "Failed" } }, { findings }),
    pod,
  );
  t.strictSame([...findings.warnings], ['unknown field "spec.constructor"']);
});

t.test("a JSON patch cannot grow without limit or reach a prototype", async (t) => {
  const copies = Array.from({ length: 40 }, (_, i) => ({
    op: "copy",
    from: "/spec",
    path: `/spec/${i}`,
  }));
  const tests = new Array(10_001).fill({ op: "test", path: "/kind", value: "Pod" });
  for (const patch of [copies, tests])
    t.throws(() => write(pod, json, patch), { name: "Error", reason: "RequestEntityTooLarge" });
  t.throws(() => write(pod, json, [{ op: "add", path: "/__proto__/x", value: 1 }]), {
    name: "Error",
    reason: "BadRequest",
  });
  t.throws(() => write(pod, json, [{ op: "add", path: "/constructor/prototype/x", value: 1 }]), {
    name: "Error",
    reason: "Invalid",
  });
});

t.test("long lists are merged in the order of the patch, but not over and over", async (t) => {
  const env = Array.from({ length: 10_000 }, (_, i) => ({ name: `V${i}` }));
  const long = create(podWith({ env }));
  for (const type of [apply, strategic]) {
    const { spec } = write(long, type, podWith({ env: env.toReversed() }));
    t.ok(JSON.stringify(spec.containers[0].env) === JSON.stringify(env.toReversed()), type);
  }
  const containers = new Array(10_000).fill({ name: "web", env: [] });
  t.throws(() => write(long, strategic, { spec: { containers } }), {
    name: "Error",
    reason: "RequestEntityTooLarge",
  });
});
