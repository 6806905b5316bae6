// Answers `kubectl auth can-i` and `kubectl auth whoami` from the rules that requests must pass.

import type { ISelfSubjectAccessReview } from "kubernetes-models/authorization.k8s.io/v1/SelfSubjectAccessReview";
import type { ISelfSubjectRulesReview } from "kubernetes-models/authorization.k8s.io/v1/SelfSubjectRulesReview";
import { groupsOf, userNameOf } from "../../../model/state/accounts/account-name.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import type { GroupVersionKind, KubeObject } from "../object.ts";
import type { Caller, Resource } from "../resource.ts";
import { authorize } from "./authorize.ts";
import { allVerbs, endpointsOf } from "./endpoints.ts";

/** A kind that can only be created, and is never stored. */
type Review = GroupVersionKind & {
  readonly plural: string;
  status(
    review: KubeObject,
    caller: Caller,
    resources: readonly Resource[],
    state: ClusterState,
  ): object;
};

const authorization = { group: "authorization.k8s.io", version: "v1" };

export const reviews: readonly Review[] = [
  {
    ...authorization,
    kind: "SelfSubjectAccessReview",
    plural: "selfsubjectaccessreviews",
    status: reviewAccess,
  },
  {
    ...authorization,
    kind: "SelfSubjectRulesReview",
    plural: "selfsubjectrulesreviews",
    status: reviewRules,
  },
  {
    group: "authentication.k8s.io",
    version: "v1",
    kind: "SelfSubjectReview",
    plural: "selfsubjectreviews",
    status: (_, { author, pod, grant: { role, namespaces } }) => ({
      userInfo: pod
        ? { username: userNameOf(pod.account), groups: groupsOf(pod.account) }
        : { username: author, groups: [`skein:${role}`], extra: { namespaces } },
    }),
  },
];

function reviewAccess(
  { spec }: ISelfSubjectAccessReview,
  caller: Caller,
  resources: readonly Resource[],
  state: ClusterState,
) {
  if (spec?.nonResourceAttributes) return { allowed: spec.nonResourceAttributes.verb === "get" };
  const asked = spec?.resourceAttributes ?? {};
  const matches = (pattern: string | undefined, value: string) =>
    pattern === "*" || (pattern ?? "") === value;
  const { name = "", subresource = "" } = asked;
  const denials = resources
    .filter(({ group, plural }) => matches(asked.group, group) && matches(asked.resource, plural))
    .flatMap((resource) => {
      const namespace = (resource.isNamespaced && asked.namespace) || "";
      const verbs = allVerbs.filter((verb) => matches(asked.verb, verb));
      return verbs.map((verb) =>
        authorize(caller, { verb, resource, namespace, name, subresource }, state),
      );
    });
  const reason =
    denials.length === 0 ? "Skein has no such resource or verb" : denials.find(Boolean);
  return { allowed: reason === undefined, reason };
}

function reviewRules(
  { spec }: ISelfSubjectRulesReview,
  caller: Caller,
  resources: readonly Resource[],
  state: ClusterState,
) {
  const resourceRules = resources.flatMap((resource) =>
    endpointsOf(resource).flatMap(({ path, subresource, verbs: served }) => {
      const namespace = (resource.isNamespaced && spec?.namespace) || "";
      const target = { resource, namespace, name: "", subresource };
      const verbs = served.filter((verb) => !authorize(caller, { ...target, verb }, state));
      return verbs.length === 0 ? [] : { verbs, apiGroups: [resource.group], resources: [path] };
    }),
  );
  return { resourceRules, nonResourceRules: [], incomplete: false };
}
