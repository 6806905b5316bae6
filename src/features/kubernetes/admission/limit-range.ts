// LimitRange: defaults and bounds for the resources of a namespace's containers, pods and claims.

import type { ILimitRange } from "kubernetes-models/v1/LimitRange";
import type { ILimitRangeItem } from "kubernetes-models/v1/LimitRangeItem";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { IResourceRequirements } from "kubernetes-models/v1/ResourceRequirements";
import { compareText } from "../../../model/state/cluster-state.ts";
import { objectsOfKind } from "../../../model/state/objects/stored-object.ts";
import type { Findings } from "../findings.ts";
import { withDefaultResources } from "../pods/compile-resources.ts";
import type { PodContext } from "../pods/pod-context.ts";
import { checkUnique, containersAt, itemsAt, requireOneOf } from "../pods/validate/checks.ts";
import { parseQuantity } from "../quantity.ts";
import type { Resource } from "../resource.ts";

const types = ["Container", "Pod", "PersistentVolumeClaim"] as const;
type LimitType = (typeof types)[number];
type Scope = Pick<PodContext, "view" | "namespace" | "findings">;
/** Undefined if the resource is not requested, or is unlimited. */
type Measure = (side: "requests" | "limits", resource: string) => number | undefined;

export const limitRangeResource: Resource<ILimitRange> = {
  group: "",
  version: "v1",
  kind: "LimitRange",
  plural: "limitranges",
  shortNames: ["limits"],
  isNamespaced: true,
  stored: {
    setDefaults({ spec }) {
      for (const item of spec?.limits?.filter(({ type }) => type === "Container") ?? []) {
        if (item.max) item.default = { ...item.max, ...item.default };
        if (item.min ?? item.default)
          item.defaultRequest = { ...item.min, ...item.default, ...item.defaultRequest };
      }
    },
    validate({ spec }, { findings }) {
      const seen = new Set<string>();
      for (const [path, item] of itemsAt("spec.limits", spec?.limits)) {
        requireOneOf(findings, `${path}.type`, item.type, types);
        checkUnique(findings, `${path}.type`, item.type, seen);
        if (item.type !== "Container" && (item.default ?? item.defaultRequest))
          findings.forbidden(
            `${path}.default`,
            "only the type Container has defaults. Remove them",
          );
        checkOrder(findings, path, item);
      }
    },
  },
};

function checkOrder(findings: Findings, path: string, item: ILimitRangeItem): void {
  const floors = new Map<string, number>();
  for (const field of ["min", "defaultRequest", "default", "max"] as const)
    for (const [resource, quantity] of Object.entries(item[field] ?? {})) {
      const amount = parseQuantity(quantity) ?? 0;
      if (amount < (floors.get(resource) ?? 0))
        findings.invalid(
          `${path}.${field}[${resource}]`,
          quantity,
          "keep 0 <= min <= defaultRequest <= default <= max",
        );
      floors.set(resource, amount);
    }
}

function listLimits({ view, namespace }: Scope, type: LimitType) {
  return [...objectsOfKind(view.state, "LimitRange").values()]
    .filter((stored) => stored.namespace === namespace)
    .sort((a, b) => compareText(a.name, b.name))
    .flatMap(
      (stored) =>
        view
          .decode<ILimitRange>(stored)
          .spec?.limits?.map((item) => ({ ...item, name: stored.name })) ?? [],
    )
    .filter((item) => item.type === type);
}

export function withRangeDefaults(scope: Scope, spec: IPodSpec): IPodSpec {
  return listLimits(scope, "Container").reduce(
    (result, { default: limits, defaultRequest: requests }) =>
      withDefaultResources(result, () => ({ limits, requests })),
    spec,
  );
}

/** Checks a pod that already has its defaults. */
export function checkPodRanges(pod: PodContext): void {
  const { spec, path, findings } = pod;
  for (const [at, { resources = {} }] of containersAt(path, spec)) {
    const measure = measureContainer(resources);
    checkRanges(pod, "Container", `${at}.resources`, measure);
    for (const [resource, limit] of Object.entries(resources.limits ?? {}))
      if (exceeds(measure("requests", resource), parseQuantity(limit)))
        findings.forbidden(
          `${at}.resources`,
          `the ${resource} request is above the namespace's default limit of ${limit}. Set a limit`,
        );
  }
  checkRanges(pod, "Pod", path, measurePod(spec));
}

export function checkRanges(scope: Scope, type: LimitType, path: string, measure: Measure): void {
  for (const { name, min, max, maxLimitRequestRatio } of listLimits(scope, type)) {
    const check = (
      bounds: ILimitRangeItem["min"],
      rule: string,
      isViolated: (bound: number, request: number, limit: number) => boolean,
    ) => {
      for (const [resource, bound] of Object.entries(bounds ?? {}))
        if (
          isViolated(
            parseQuantity(bound) ?? 0,
            measure("requests", resource) ?? 0,
            measure("limits", resource) ?? Infinity,
          )
        )
          scope.findings.forbidden(
            path,
            `the LimitRange ${name} requires a ${resource} ${rule} ${bound} per ${type}`,
          );
    };
    check(min, "request of at least", (bound, request) => exceeds(bound, request));
    check(max, "limit of at most", (bound, _, limit) => exceeds(limit, bound));
    check(maxLimitRequestRatio, "limit-to-request ratio of at most", (bound, request, limit) =>
      exceeds(limit, bound * request),
    );
  }
}

/** A limit of 0 is no limit. */
function measureContainer({ limits, requests }: IResourceRequirements = {}): Measure {
  const sides = { limits, requests: { ...limits, ...requests } };
  return (side, resource) => parseQuantity(sides[side]?.[resource]) || undefined;
}

/** The containers and sidecars together, or the largest init container. */
function measurePod({ containers, initContainers = [] }: IPodSpec): Measure {
  const concurrent = [...containers, ...initContainers.filter((each) => each.restartPolicy)];
  return (side, resource) => {
    const amountsOf = (list: typeof containers) =>
      list.map(
        ({ resources }) =>
          measureContainer(resources)(side, resource) ?? (side === "limits" ? Infinity : 0),
      );
    return Math.max(
      amountsOf(concurrent).reduce((a, b) => a + b, 0),
      ...amountsOf(initContainers),
    );
  };
}

/** Ignores floating-point error. */
function exceeds(amount = 0, bound = 0): boolean {
  return amount > bound + 1e-9;
}
