import type { Resource } from "../../../../src/features/kubernetes/resource.ts";
import { type Shape, shapeOf } from "../../../../src/features/kubernetes/schema/shape.ts";
import {
  findVerdict,
  isGenericField,
} from "../../../../src/features/kubernetes/support/check-support.ts";
import type { Verdict } from "../../../../src/features/kubernetes/support/verdict.ts";

export type ReachableField = {
  /** The first kind that has the type. */
  readonly kind: string;
  readonly type: string;
  readonly name: string;
  readonly verdict: Verdict | undefined;
};

/** The fields that the support check can come across, by `Type.field`. */
export function findReachableFields(resources: readonly Resource[]): Map<string, ReachableField> {
  const found = new Map<string, ReachableField>();
  function visit(shape: Shape, kind: string): void {
    if (shape.kind === "list") visit(shape.item, kind);
    if (shape.kind !== "struct") return;
    for (const [name, field] of shape.fields) {
      if (isGenericField(shape, name)) continue;
      const [key, verdict] = [`${shape.name}.${name}`, findVerdict(shape, name)];
      if (!found.has(key)) found.set(key, { kind, type: shape.name, name, verdict });
      if (verdict?.level === "works") visit(field.shape, kind);
    }
  }
  for (const resource of resources) if (resource.stored) visit(shapeOf(resource), resource.kind);
  return found;
}
